//! Rules of tickets whose breach a random schedule seldom shows.

use super::world::{Model, NEAR, Options, World, millis, secs};
use futures_util::future::{join, join_all};
use ipc_mutex_backend::Backend;
use ipc_mutex_core::clock;

#[test]
fn a_renewal_counts_from_its_sending() {
    let world = World::new(Model::Table);
    world.run(&world.start(NEAR), async |process| {
        let (hold, sent) = (process.lock("a").await, clock::now());
        process.engine.renew(vec![hold.clone()]).await.unwrap();
        assert_eq!(hold.lease.confirmed_at(), Some(sent));
    });
}

#[test]
fn the_read_that_shows_a_grant_does_not_extend_its_lease() {
    let world = World::new(Model::Table);
    let holder = world.start(NEAR);
    let hold = world.run(&holder, async |holder| holder.lock("a").await);
    let waiter = world
        .start(NEAR)
        .spawn(async |process| (clock::now(), process.lock("a").await));
    world.pass(secs(1)).unwrap();
    world.run(&holder, async move |holder| holder.release(&hold).await);
    let (asked, hold) = world.finish(secs(1), waiter).unwrap();
    assert!(hold.lease.confirmed_at().unwrap() < asked + millis(10));
}

#[test]
fn the_late_reply_to_a_heartbeat_revives_no_ticket() {
    let world = World::new(Model::Table);
    let process = world.start(Options {
        round_trip: secs(1),
        ..NEAR
    });
    let ticket = world.run(&process, async |process| process.engine.session.tickets.issue());
    world.pass(NEAR.ttl / 3 + millis(100)).unwrap();
    process.link.machine.pause(secs(7));
    world.pass(secs(8)).unwrap();
    assert_eq!(world.run(&process, async move |_| ticket.proven_at()), None);
}

#[test]
fn an_abandoned_entry_ends_although_its_process_renews_others() {
    let world = World::new(Model::Table);
    world.run(&world.start(NEAR), async |process| {
        process.lock("other").await;
        let hold = process.lock("a").await;
        hold.ended();
        assert!(process.engine.abandon(&hold));
    });
    let waiter = world.start(NEAR).spawn(async |process| process.lock("a").await);
    world.finish(NEAR.ttl, waiter).unwrap();
}

#[test]
fn a_leader_on_kubernetes_stays_while_each_request_takes_four_seconds() {
    for round_trip in [3000, 3500, 4000, 4400].map(millis) {
        let world = World::new(Model::Kubernetes);
        let [leader, standby] = [(); 2].map(|()| {
            world.start(Options {
                ttl: secs(15),
                round_trip,
                ..NEAR
            })
        });
        let hold = world.run(&leader, async |leader| leader.lock("a").await);
        let waiter = standby.spawn(async |standby| standby.lock("a").await);
        world.pass(secs(600)).unwrap();
        let lease = hold.lease.clone();
        assert!(
            world.run(&leader, async move |_| lease.is_valid(clock::now())),
            "{round_trip:?}"
        );
        assert!(!waiter.is_finished());

        world.run(&leader, async move |leader| leader.release(&hold).await);
        let hold = world.finish(secs(30), waiter).unwrap();
        world.pass(secs(600)).unwrap();
        assert!(
            world.run(&standby, async move |_| hold.lease.is_valid(clock::now())),
            "{round_trip:?}"
        );
    }
}

#[test]
fn renewals_that_fall_due_during_a_heartbeat_share_the_next_one() {
    let world = World::new(Model::Table);
    world.run(&world.start(NEAR), async |process| {
        let (tickets, began) = (&process.engine.session.tickets, clock::now());
        let ticket = tickets.issue();
        let later = async || {
            clock::sleep(NEAR.round_trip / 4).await;
            tickets.renew().await
        };
        let (first, others) = join(tickets.renew(), join_all([later(), later(), later()])).await;
        assert_eq!((first, others), (Ok(true), vec![Ok(true); 3]));
        assert_eq!(process.link.counts.round_trips.get(), 2);
        assert!(ticket.proven_at() > Some(began));
    });
}
