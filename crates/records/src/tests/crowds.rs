//! Many readers or permits in one record.

use super::world::{Model, NEAR, Options, Process, World, millis, secs};
use futures_util::future::{join, join_all};
use ipc_mutex_backend::{Backend, Extent};
use ipc_mutex_core::clock;
use ipc_mutex_core::mode::{Mode, Permits};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

const PERMITS: Mode = Mode::Permits(Permits::new(1, 50).unwrap());
const DISTANT: Duration = millis(3);

#[derive(Debug)]
struct Figures {
    per_second: usize,
    /// Bodies in both directions, per call.
    bytes: usize,
    /// What a log with the images before and after each write would have, per call.
    logged: usize,
}

fn measure<F>(span: Duration, [processes, callers]: [usize; 2], caller: F) -> Figures
where
    F: AsyncFn(&Process) + Clone + 'static,
{
    let world = World::new(Model::Table);
    for _ in 0..processes {
        let (process, caller) = (
            world.start(Options {
                round_trip: DISTANT,
                ..NEAR
            }),
            caller.clone(),
        );
        process.spawn(async move |process| join_all((0..callers).map(|_| caller(process))).await);
    }
    let [_, (calls, bytes, logged)] = [millis(400), span].map(|span| {
        let before = world.history.grants().len();
        world.pass(span).unwrap();
        let bytes: usize = world.living().iter().map(|each| each.link.counts.bytes.take()).sum();
        (world.history.grants().len() - before, bytes, world.server.logged.take())
    });
    let figures = Figures {
        per_second: calls * 1000 / span.as_millis() as usize,
        bytes: bytes / calls,
        logged: logged / calls,
    };
    println!("{figures:?}");
    figures
}

async fn work(mean: Duration) {
    clock::sleep(mean / 2 + clock::part_of(mean)).await;
}

#[test]
fn a_backlog_for_fifty_permits_keeps_them_in_use_at_little_cost() {
    // As the runtime does, a process asks for no more permits than there are, and sends the next request with a release.
    let caller = async |process: &Process| {
        let mut hold = process.hold("pool", PERMITS).await;
        loop {
            work(millis(200)).await;
            hold = join(process.release(&hold), process.hold("pool", PERMITS)).await.1;
        }
    };
    let figures = measure(secs(4), [8, 50], caller);
    assert!(
        figures.per_second >= 175 && figures.bytes.max(figures.logged) <= 10_000,
        "{figures:?}"
    );
}

#[test]
fn no_reader_waits_long_among_sixteen_processes() {
    let longest = Rc::new(Cell::new(Duration::ZERO));
    let noted = longest.clone();
    let figures = measure(secs(1), [16, 3], async move |process: &Process| {
        loop {
            let asked = clock::now();
            let hold = process.hold("a", Mode::Shared).await;
            noted.update(|longest| longest.max(clock::now().since(asked)));
            work(millis(50)).await;
            process.release(&hold).await;
        }
    });
    assert!(longest.get() < millis(500), "{longest:?}");
    assert!(figures.per_second >= 400, "{figures:?}");
}

#[test]
fn a_query_shows_the_backlog_of_its_own_process() {
    let world = World::new(Model::Table);
    let (holder, waiter) = (world.start(NEAR), world.start(NEAR));
    for process in [&holder, &waiter] {
        process.spawn(async |process| join_all((0..50).map(|_| process.hold("pool", PERMITS))).await);
        world.pass(millis(200)).unwrap();
    }
    let [others, own] = [&holder, &waiter].map(|process| {
        world.run(process, async |process| {
            process
                .engine
                .query("pool".into(), Extent::Everybody)
                .await
                .unwrap()
                .pending
                .len()
        })
    });
    assert!(others < 30 && own == 50, "{others} and {own}");
}
