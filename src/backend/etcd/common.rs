//! Leases for locks that several processes share: the main key must outlive each single reader.
//!
//! A process brings at most one such lease, for all locks at which it was the first to join readers of another process. All readers of these locks
//! keep it alive, whether or not that process is still there. So a process renews as many leases as there are others whom it shares locks with, not one for
//! each lock. Only where there are users, it brings one for each lock: newer servers let nobody renew a lease without rights on all its keys.

use super::fault::Fault;
use super::lease::{self, Purpose, Renewal, granted_ttl, keep_alive, keys_under};
use super::store::Etcd;
use crate::clock;
use futures_util::{StreamExt, stream};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// Readers hear of a common lease only after the main key was moved there, and believe until then in what they have proven of the lease before. So it
/// lasts longer than theirs by this,
const HANDED_ROUND: Duration = Duration::from_secs(1);
/// and was renewed at most so long before.
const FRESH: Duration = Duration::from_millis(500);
/// Leases of more processes than this are not remembered.
const MANY: usize = 1000;
/// Leases that are ended at a time.
const ENDING: usize = 16;

/// What a process knows of common leases, and of those that they took the place of.
#[derive(Default)]
pub struct Commons {
    /// Those that this process brings: by lock, or one for all.
    own: HashMap<Option<Arc<str>>, i64>,
    /// The last renewal of each, or how long it lasts.
    known: HashMap<i64, Renewal>,
}

impl Etcd {
    /// The lease under which the main key is to live when this process joins its readers, renewed just now. `theirs` is the one under which it
    /// lives: it stays there if all readers keep that alive, and it lasts for this process.
    pub async fn common_with(&self, id: &Arc<str>, theirs: i64) -> Result<Renewal, Fault> {
        let id = id.clone();
        self.for_all(&self.commons, async move |etcd, commons| {
            etcd.choose(commons, id, theirs).await
        })
        .await
    }

    async fn choose(&self, commons: &mut Commons, id: Arc<str>, theirs: i64) -> Result<Renewal, Fault> {
        let theirs = match Purpose::of(theirs) {
            Purpose::Session => self.ttl_of(commons, theirs).await?,
            Purpose::Common => {
                let renewal = self.refresh(commons, theirs).await?;
                if renewal.ttl >= self.ttl {
                    return Ok(renewal);
                }
                renewal.ttl
            }
        };
        let ttl = theirs.max(self.ttl) + HANDED_ROUND;
        let scope = self.has_user.then_some(id);
        if let Some(&own) = commons.own.get(&scope) {
            match self.refresh(commons, own).await {
                Ok(renewal) if renewal.ttl >= ttl => return Ok(renewal),
                Ok(_) | Err(Fault::LeaseGone) => {}
                Err(fault) => return Err(fault),
            }
        }
        let new = self.new_lease(Purpose::Common, ttl).await?.keep();
        commons.own.insert(scope, new.lease);
        commons.remember(new);
        Ok(new)
    }

    /// Renews a common lease, unless that was done just now.
    pub async fn renew_common(&self, lease: i64) -> Result<Renewal, Fault> {
        self.for_all(&self.commons, async move |etcd, commons| {
            etcd.refresh(commons, lease).await
        })
        .await
    }

    async fn refresh(&self, commons: &mut Commons, lease: i64) -> Result<Renewal, Fault> {
        let known = commons.known.get(&lease);
        if let Some(known) = known.filter(|known| clock::now().since(known.sent) < FRESH) {
            return Ok(*known);
        }
        let renewal = keep_alive(&self.link, lease).await?;
        commons.remember(renewal);
        Ok(renewal)
    }

    async fn ttl_of(&self, commons: &mut Commons, lease: i64) -> Result<Duration, Fault> {
        if let Some(known) = commons.known.get(&lease) {
            return Ok(known.ttl);
        }
        let ttl = granted_ttl(&self.link, lease).await?;
        commons.remember(Renewal::granted(lease, clock::now(), ttl));
        Ok(ttl)
    }

    /// Ends the leases that this process has brought, if nobody reads under them any more. Nobody else puts keys there.
    pub async fn end_common(&self) {
        let own = std::mem::take(&mut self.commons.lock().await.own);
        let end = async |own| {
            if let Ok(0) = keys_under(&self.link, own).await {
                lease::revoke(&self.link, own).await;
            }
        };
        // The end of each costs newer servers a write to their disk, and they serve nobody meanwhile.
        stream::iter(own.into_values()).for_each_concurrent(ENDING, end).await;
    }
}

impl Commons {
    fn remember(&mut self, renewal: Renewal) {
        if self.known.len() > MANY {
            self.known.clear();
            self.own.clear();
        }
        self.known.insert(renewal.lease, renewal);
    }
}
