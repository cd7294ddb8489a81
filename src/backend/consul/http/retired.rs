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

impl Link {
    /// One that is retired and still at work, or a new one.
    pub fn to(server: &Server) -> Result<Rc<Self>> {
        let leads_there = |link: &mut Weak<Self>| link.upgrade().is_some_and(|link| link.server == *server);
        let retired = RETIRED.with_borrow_mut(|all| all.extract_if(.., leads_there).next()?.upgrade());
        let Some(link) = retired else {
            return Self::new(server).map(Rc::new);
        };
        // The function that gave it may be another one by now.
        link.peer.token.take();
        Ok(link)
    }

    /// Nothing but blocking queries is under way, and no more will begin.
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
    use crate::url::{Target, parse};

    fn link(host: &str) -> Rc<Link> {
        let Target::Remote(remote) = parse(&format!("rpm+consul://{host}/id")).unwrap().target else {
            panic!()
        };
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
