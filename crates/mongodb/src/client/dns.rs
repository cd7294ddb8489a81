//! Looks up the SRV and TXT records of a `mongodb+srv://` URL. It queries the name servers that Node.js uses, in their order, and then the system's.
//!
//! A public name server answers "no such record" for a private name, often before the private name server has answered.
//! So a negative answer does not stop the lookup, which goes on until a server returns SRV records, all have answered or failed, or the deadline passes.

use futures_util::stream::{FuturesUnordered, StreamExt};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The longest wait for one name server before the next one is queried too. A later answer from the slow server still counts.
const LONGEST_TURN: Duration = Duration::from_millis(200);

/// The failure of a lookup: no name server has returned an SRV record.
pub struct NotFound {
    /// Whether a name server has answered that no SRV record exists. Otherwise each server has failed or stayed silent.
    pub is_denied: bool,
    /// For the error's cause: what each name server has answered, or why the servers could not be listed.
    pub cause: String,
}

/// The SRV and TXT records from the first name server that returns an SRV record for `service` at `name`.
/// `of_node` has the name servers that Node.js uses.
pub async fn look_up(
    of_node: &[SocketAddr],
    service: &str,
    name: &str,
    deadline: Instant,
) -> Result<Vec<RData>, NotFound> {
    let servers = name_servers(of_node).map_err(|cause| NotFound {
        is_denied: false,
        cause,
    })?;
    // The wait before the next name server is queried. All queries start in the first half of the time, which leaves the rest for connecting.
    let turn = LONGEST_TURN.min((deadline - Instant::now()) / 2 / servers.len().max(1) as u32);
    let (mut unasked, mut questions) = (servers.iter(), FuturesUnordered::new());
    let (mut outcomes, mut is_denied) = (BTreeMap::new(), false);
    loop {
        if let Some(server) = unasked.next() {
            outcomes
                .entry(server.config.ip)
                .or_insert_with(|| "no answer".to_owned());
            questions.push(async move { (server.config.ip, server.ask(service, name).await) });
        }
        let answered = tokio::select! {
            biased;
            answered = questions.next() => answered,
            () = sleep_until(deadline) => None,
            () = sleep(turn), if unasked.len() > 0 => continue,
        };
        let Some((address, answer)) = answered else { break };
        is_denied |= answer.is_ok();
        let outcome = match answer {
            Ok(records) if records.iter().any(|record| matches!(record, RData::SRV(_))) => return Ok(records),
            Ok(_) => "no such record".to_owned(),
            Err(error) => error.to_string(),
        };
        outcomes.insert(address, outcome);
    }
    let outcomes = outcomes
        .iter()
        .map(|(address, outcome)| format!("name server {address}: {outcome}"));
    Err(NotFound {
        is_denied,
        cause: Vec::from_iter(outcomes).join("; "),
    })
}

/// The name servers to query: first `of_node`, which Node.js uses, and then those of the system's configuration.
/// The first group is queried with EDNS, so that a long answer needs no retry over TCP. The second is queried with the system's options.
/// A server that is in both groups is listed twice, once for each way.
fn name_servers(of_node: &[SocketAddr]) -> Result<Vec<NameServer>, String> {
    let (of_system, options) = match read_system_conf() {
        Ok((config, options)) => (config.name_servers, options),
        Err(error) if of_node.is_empty() => return Err(error.to_string()),
        // The resolver library, hickory, refuses some system settings that Node.js accepts, such as a search domain with a leading dot.
        // The name servers of Node.js are then used alone.
        Err(_) => Default::default(),
    };
    let of_node = of_node.iter().map(|address| {
        let (mut config, mut options) = (NameServerConfig::udp_and_tcp(address.ip()), options.clone());
        config
            .connections
            .iter_mut()
            .for_each(|each| each.port = address.port());
        options.edns0 = true;
        NameServer { config, options }
    });
    let of_system = of_system.into_iter().map(|config| NameServer {
        config,
        options: options.clone(),
    });
    Ok(of_node.chain(of_system).collect())
}

struct NameServer {
    config: NameServerConfig,
    options: ResolverOpts,
}

impl NameServer {
    /// Queries this server for the SRV and TXT records. Each queried name ends with a dot, so that the resolver appends no search domain.
    async fn ask(&self, service: &str, name: &str) -> Result<Vec<RData>, NetError> {
        let config = ResolverConfig::from_name_servers(vec![self.config.clone()]);
        let mut builder =
            TokioResolver::builder_with_config(config, Default::default()).with_options(self.options.clone());
        builder.options_mut().use_hosts_file = ResolveHosts::Never;
        let resolver = builder.build()?;
        let records = async |name: String, kind| match resolver.lookup(name, kind).await {
            Ok(found) => Ok(Vec::from_iter(found.answers().iter().map(|record| record.data.clone()))),
            Err(error) if error.is_no_records_found() => Ok(Vec::new()),
            Err(error) => Err(error),
        };
        let (mut found, texts) = tokio::try_join!(
            records(format!("_{service}._tcp.{name}."), RecordType::SRV),
            records(format!("{name}."), RecordType::TXT)
        )?;
        found.extend(texts);
        Ok(found)
    }
}
