//! The connections of a process that closes its last mutex and opens another.
//!
//! Blocking queries run to their ends and keep their [`Link`] so long. The next mutex takes that one over, with its connections and their limits:
//! otherwise a process that opens a mutex for each job would use up the agent's connections.

use super::Link;
use crate::error::Result;
use crate::url::Server;
use std::cell::RefCell;
use std::rc::{Rc, Weak};

thread_local! {
    static RETIRED: RefCell<Vec<Weak<Link>>> = const { RefCell::new(Vec::new()) };
}

/// What a link is for. The option `credentials` counts as another function each time that it is used anew.
pub fn without_function(server: &Server) -> Server {
    let mut plain = server.clone();
    plain.credentials.provider = None;
    plain
}

impl Link {
    /// One that is retired and still at work, or a new one.
    pub fn to(server: &Server) -> Result<Rc<Self>> {
        let plain = without_function(server);
        let leads_there = |link: &mut Weak<Self>| {
            // Not while its `credentials` function runs: that token belongs to the last mutex.
            let fits = |link: Rc<Self>| link.server == plain && !link.next_token.is_under_way();
            link.upgrade().is_some_and(fits)
        };
        let retired = RETIRED.with_borrow_mut(|all| all.extract_if(.., leads_there).next()?.upgrade());
        let Some(link) = retired else {
            return Self::new(server).map(Rc::new);
        };
        link.credentials.replace(server.credentials.clone());
        link.peer.token.take();
        Ok(link)
    }

    /// Nothing is under way that anybody waits for, and no more will begin.
    pub fn retire(self: &Rc<Self>) {
        RETIRED.with_borrow_mut(|all| {
            all.retain(|link| link.strong_count() > 0);
            all.push(Rc::downgrade(self));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Provider;
    use crate::url::{Target, parse};
    use std::cell::Cell;
    use tokio::sync::oneshot;

    thread_local! {
        static NUMBER: Cell<u32> = const { Cell::new(1) };
    }

    fn link(host: &str) -> Rc<Link> {
        let Target::Remote(mut remote) = parse(&format!("rpm+consul://{host}/id")).unwrap().target else {
            panic!()
        };
        let name = (0, NUMBER.replace(NUMBER.get() + 1));
        remote.server.credentials.provider = Some(Provider::new(name, || oneshot::channel().1));
        Link::to(&remote.server).unwrap()
    }

    #[test]
    fn a_retired_link_serves_the_next_one_who_opens_the_same_server() {
        let first = link("one");
        assert!(!Rc::ptr_eq(&first, &link("one")), "it is in use");
        first.retire();
        assert!(!Rc::ptr_eq(&first, &link("other")));
        assert!(Rc::ptr_eq(&first, &link("one")));
        assert!(!Rc::ptr_eq(&first, &link("one")), "it is in use again");
    }
}
