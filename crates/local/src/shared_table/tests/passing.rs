//! Waiters of a stopped process. Here a process is stopped as long as the test lets it hear nothing.

use super::joined::{Folder, Joined};
use super::words::{Words, twin::Word};
use super::*;
use crate::shared_table::passing::PATIENCE_MS;
use crate::shared_table::table::slot_at;
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::Permits;

const STOPPED: u32 = 2;
const NEXT: u32 = 3;

struct Scene {
    table: Table,
    mutexes: Mutexes,
    /// The requests of [`STOPPED`], in order.
    stopped: Vec<Ticket>,
}

impl Scene {
    /// The lock has come to the first of `count` requests of [`STOPPED`].
    fn new(mode: Mode, count: usize) -> Self {
        let table = table();
        let mut scene = Self {
            mutexes: opened(&table),
            table,
            stopped: Vec::new(),
        };
        let first = scene.ask(1, if mode == Mode::Shared { Mode::Exclusive } else { mode });
        scene.stopped = (0..count).map(|_| scene.ask(STOPPED, mode)).collect();
        scene.finish(first, 1);
        scene
    }

    fn ask(&mut self, slot: u32, mode: Mode) -> Ticket {
        let step = Step::Request(0, slot, mode, Attempt::Wait);
        match act(&self.table, &mut self.mutexes, step, &mut Vec::new()) {
            Said::Asked(Outcome::Granted(ticket, _) | Outcome::Queued(ticket)) => ticket,
            other => panic!("{other:?}"),
        }
    }

    fn finish(&self, ticket: Ticket, slot: u32) {
        assert_eq!(self.table.finish(ticket, slot, &mut Vec::new()), Ok(true));
    }

    /// The processes of the holders, and those of the waiters.
    fn crowd(&self) -> [Vec<u32>; 2] {
        let (held, pending) = self.table.snapshot(self.mutexes[&(1, 0)], 1).unwrap();
        [held, pending].map(|list| list.iter().map(|seen| seen.pid).collect())
    }

    fn pass_over(&self, now: u64) -> bool {
        let handle = self.mutexes[&(NEXT, 0)];
        self.table
            .pass_over_for_try(handle, NEXT, now, &mut Vec::new())
            .unwrap()
    }

    fn resume(&self) -> Vec<Ticket> {
        self.table.rejoin(STOPPED, &mut Vec::new()).unwrap();
        granted(&self.table, STOPPED)
    }
}

fn later() -> u64 {
    clock::coarse_wall_ms() + 10 * PATIENCE_MS
}

#[test]
fn the_next_waiter_goes_first_and_the_stopped_requests_follow_in_their_order() {
    for mode in [Mode::Exclusive, Mode::Permits(Permits::new(2, 2).unwrap())] {
        let mut scene = Scene::new(mode, 3);
        let (next, mut news) = (scene.ask(NEXT, mode), Vec::new());
        scene.table.pass_over_for_waiters(NEXT, later(), &mut news).unwrap();
        assert!(news.contains(&NEXT) && news.contains(&STOPPED));
        assert_eq!(scene.crowd(), [vec![NEXT], vec![]]);
        assert_eq!(granted(&scene.table, NEXT), [next]);
        assert_eq!(granted(&scene.table, STOPPED), []);
        assert_eq!(scene.resume(), []);
        assert_eq!(scene.crowd(), [vec![NEXT], vec![STOPPED; 3]]);
        let mut last_token = scene.table.token_of(next, NEXT).unwrap();
        scene.finish(next, NEXT);
        for &ticket in &scene.stopped {
            assert_eq!(granted(&scene.table, STOPPED), [ticket]);
            let token = scene.table.token_of(ticket, STOPPED).unwrap();
            assert!(token.unwrap().0 > last_token.unwrap().0);
            last_token = token;
            scene.finish(ticket, STOPPED);
        }
    }
}

#[test]
fn a_grant_stays_until_it_is_old_whichever_way_the_clock_was_set() {
    for sign in [1, -1] {
        let scene = Scene::new(Mode::Exclusive, 1);
        let (held, _) = scene.table.snapshot(scene.mutexes[&(1, 0)], 1).unwrap();
        let after = |ms: u64| held[0].since.unwrap().strict_add_signed(sign * ms.cast_signed());
        assert!(!scene.pass_over(after(PATIENCE_MS - 1)));
        assert!(scene.pass_over(after(PATIENCE_MS)));
    }
}

#[test]
fn a_holder_that_has_heard_of_its_grant_keeps_it() {
    let mut scene = Scene::new(Mode::Shared, 1);
    assert_eq!(scene.resume(), scene.stopped);
    assert!(!scene.pass_over(later()));
    // A second reader of that process is granted and passed over beside the first.
    let writer = scene.ask(1, Mode::Exclusive);
    scene.ask(STOPPED, Mode::Shared);
    scene.finish(writer, 1);
    assert_eq!(scene.crowd(), [vec![STOPPED; 2], vec![]]);
    assert!(scene.pass_over(later()));
    assert_eq!(scene.crowd(), [vec![STOPPED], vec![]]);
    scene.finish(scene.stopped[0], STOPPED);
    assert_eq!(scene.crowd(), [vec![], vec![]]);
}

#[test]
fn a_process_whose_keeper_runs_keeps_its_grant() {
    let (scene, now) = (Scene::new(Mode::Exclusive, 1), later());
    scene.table.note_running(STOPPED, now).unwrap();
    assert!(!scene.pass_over(now + PATIENCE_MS - 1));
    assert!(scene.pass_over(now + PATIENCE_MS));
}

#[test]
fn the_keeper_vouches_for_a_thread_that_does_not_hear() {
    let folder = Folder::new("passing-blocked");
    let [holder, blocked] = [(); 2].map(|()| Joined::new(&folder.0));
    let hold = holder.take(Mode::Exclusive);
    blocked.queue();
    holder.give(hold);
    let (member, at) = (&blocked.session.member, slot_at(blocked.session.slot).unwrap());
    member.check().unwrap();
    assert!(
        member
            .act(0, |table, _| table.memory.load_long(at + SLOT_RAN_AT))
            .unwrap()
            > 0
    );
}

#[test]
fn a_slot_shows_the_previous_release_that_it_can_be_passed_over() {
    let scene = Scene::new(Mode::Exclusive, 1);
    let [rejoins, epoch] =
        [SLOT_REJOINS, SLOT_EPOCH].map(|word| scene.table.memory.load(slot_at(STOPPED).unwrap() + word).unwrap());
    assert_ne!(epoch, 0);
    assert_eq!(rejoins, epoch);
}

#[test]
fn a_request_that_rejoins_waits_for_a_hold_by_the_word() {
    let scene = Scene::new(Mode::Exclusive, 1);
    assert!(scene.pass_over(later()));
    let opened = scene.table.open(&name(0), NEXT, None).unwrap();
    let word = Word {
        at: opened.word,
        handle: opened.handle.0,
        sign: opened.sign,
        owner: NEXT,
    };
    let words = Words(scene.table.memory.all());
    assert!(word.take(&words));

    // Without a free record for that hold, the request stays aside.
    let memory = &scene.table.memory;
    let room = [REQUEST_FREE, REQUEST_HIGH].map(|at| memory.load(at).unwrap());
    memory.put(REQUEST_FREE, 0);
    memory.put(REQUEST_HIGH, REQUEST_COUNT);
    assert_eq!(scene.resume(), []);
    memory.put(REQUEST_FREE, room[0]);
    memory.put(REQUEST_HIGH, room[1]);

    assert_eq!(scene.resume(), []);
    assert!(!word.free(&words));
    assert_eq!(scene.table.release_fast(opened.handle, NEXT, &mut Vec::new()), Ok(true));
    assert_eq!(granted(&scene.table, STOPPED), scene.stopped);
}

#[test]
fn a_request_that_was_passed_over_hides_no_other_news_and_can_end() {
    let mut scene = Scene::new(Mode::Exclusive, 2);
    let step = Step::Request(1, STOPPED, Mode::Exclusive, Attempt::Wait);
    let Said::Asked(Outcome::Granted(robbed, _)) = act(&scene.table, &mut scene.mutexes, step, &mut Vec::new()) else {
        panic!()
    };
    scene.table.steal(scene.mutexes[&(1, 1)], 1, &mut Vec::new()).unwrap();
    assert!(scene.pass_over(later()));
    let theft = News::Stolen(scene.mutexes[&(STOPPED, 1)], Some(robbed));
    assert_eq!(scene.table.hear(STOPPED, &mut Vec::new()), Ok(vec![theft]));
    scene.finish(scene.stopped[0], STOPPED);
    assert_eq!(scene.table.gone(STOPPED, &mut Vec::new()), Ok(true));
    assert_eq!(scene.table.has_news(STOPPED), Ok(false));
    assert_eq!(scene.crowd(), [vec![], vec![]]);
}

#[test]
fn a_process_that_dies_while_it_passes_over_leaves_the_rest_to_the_next() {
    for steps in 0.. {
        let mut scene = Scene::new(Mode::Exclusive, 3);
        let (next, now) = (scene.ask(NEXT, Mode::Exclusive), later());
        let is_complete = cut(steps, || scene.pass_over(now)).is_some();
        scene.table.memory.roll_back().unwrap();
        assert_eq!(scene.crowd()[0].len(), 1, "cut off after {steps} writes");
        scene.table.pass_over_for_waiters(NEXT, now, &mut Vec::new()).unwrap();
        assert_eq!(granted(&scene.table, NEXT), [next]);
        assert_eq!(scene.resume(), []);
        scene.finish(next, NEXT);
        for &ticket in &scene.stopped {
            assert_eq!(granted(&scene.table, STOPPED), [ticket]);
            scene.finish(ticket, STOPPED);
        }
        if is_complete {
            assert!(steps > 50, "{steps}");
            break;
        }
    }
}
