//! The seed list: the hosts at which the search for the primary begins. They come from the URL, or from DNS for a `mongodb+srv://` URL.

use super::{atlas, dns, fault};
use crate::options::Options;
use hickory_resolver::proto::rr::RData;
use ipc_mutex_backend::url::{Address, Server, query};
use ipc_mutex_core::error::{Error, Kind, Result};
use tokio::time::Instant;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Seeds {
    /// Never empty.
    pub hosts: Vec<Address>,
    /// This field and `replica_set` come from the TXT record of a `mongodb+srv://` name. A parameter in the URL overrides them.
    pub auth_source: Option<String>,
    pub replica_set: Option<String>,
}

impl Seeds {
    pub async fn of(server: &Server, deadline: Instant) -> Result<Self> {
        let own = Options::of(&server.options);
        let Some(Address { host, .. }) = server.addresses.first().filter(|_| own.is_srv) else {
            return Ok(Self {
                hosts: server.addresses.clone(),
                ..Self::default()
            });
        };
        let name = canonical(host);
        let service = own.srv_service.as_deref().unwrap_or("mongodb");
        let records = dns::look_up(&own.name_servers, service, &name, deadline).await;
        let records = records.map_err(|dns::NotFound { is_denied, cause }| match is_denied {
            true => no_record(&name).because(cause),
            false => fault::at(&name, Kind::Connect, "cannot be looked up in DNS").because(cause),
        })?;
        let (mut hosts, mut texts) = (Vec::new(), Vec::new());
        for record in records {
            match record {
                RData::SRV(srv) if srv.port != 0 => hosts.push(Address {
                    host: canonical(&srv.target.to_ascii()),
                    port: srv.port,
                }),
                RData::TXT(txt) => texts.push(String::from_utf8_lossy(&txt.txt_data.concat()).into_owned()),
                _ => {}
            }
        }
        Self::from_records(&name, hosts, &texts)
    }

    pub fn from_records(name: &str, hosts: Vec<Address>, texts: &[String]) -> Result<Self> {
        if hosts.is_empty() {
            return Err(no_record(name));
        }
        // Each host must lie below the parent domain of `name`, or below `name` itself if that has fewer than three labels.
        // DNS is not authenticated, so a forged SRV record could otherwise name an attacker's host.
        // TLS would not notice that, because the attacker can have a valid certificate for that host.
        let domain = name
            .split_once('.')
            .map(|(_, rest)| rest)
            .filter(|rest| rest.contains('.'));
        let suffix = format!(".{}", domain.unwrap_or(name));
        if let Some(foreign) = hosts.iter().find(|each| !each.host.ends_with(&suffix)) {
            return Err(refuse(
                name,
                &format!("has an SRV record outside its domain: {foreign}"),
            ));
        }
        if texts.len() > 1 {
            return Err(refuse(name, "has more than one TXT record"));
        }
        let mut seeds = Self {
            hosts,
            ..Self::default()
        };
        for part in texts
            .iter()
            .flat_map(|text| text.split('&'))
            .filter(|part| !part.is_empty())
        {
            let (key, raw) = query::named(part);
            let value = query::value(&key, raw).ok().filter(|value| !value.is_empty());
            match (key.to_ascii_lowercase().as_str(), value.as_deref()) {
                ("authsource", Some(_)) => seeds.auth_source = value,
                ("replicaset", Some(_)) => seeds.replica_set = value,
                ("loadbalanced", Some("false")) => {}
                _ => {
                    let what = format!(
                        "has an unsupported or empty parameter \"{}\" in its TXT record",
                        query::shown(&key)
                    );
                    return Err(refuse(name, &what));
                }
            }
        }
        Ok(seeds)
    }
}

fn no_record(name: &str) -> Error {
    let what = match atlas::has_host(name) {
        true => atlas::NO_RECORD,
        false => "has no SRV record: check the name, or use mongodb://",
    };
    fault::at(&name, Kind::Connect, what)
}

fn refuse(name: &str, what: &str) -> Error {
    fault::at(&name, Kind::Server, what)
}

fn canonical(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}
