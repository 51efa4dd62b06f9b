//! Finds the IP addresses of a host to which a request may go.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use ipnet::IpNet;

use super::SsrfGuard;
use crate::{Error, Fallback, KeepAlive, Query, address, connection::Replacement, target::Target};

/// Metadata services outside link-local ranges: EC2's, EKS Pod Identity's, Google's and Alibaba's. They are always refused.
const METADATA_ADDRESSES: [IpAddr; 4] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x0ec2, 0, 0, 0, 0, 0, 0x0254)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x0ec2, 0, 0, 0, 0, 0, 0x0023)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0x00ce, 0, 0, 0, 0, 0, 0x0254)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

impl SsrfGuard {
    /// Resolves the host of a URL, and returns the IP addresses to which requests may go. Plain http may only reach
    /// `networks`. Https may also reach public addresses and the networks that the operator allows.
    pub(super) async fn allowed_addresses(
        &self,
        target: &Target,
        networks: &[IpNet],
    ) -> Result<Vec<SocketAddr>, Error> {
        self.resolve_and_check(target, networks, None).await
    }

    /// Closes an expired connection, and returns the addresses for its successor. `None`: DNS fails, so it stays.
    pub(super) async fn close_expired(
        &self,
        target: &Target,
        networks: &[IpNet],
        keep_alive: &mut KeepAlive,
    ) -> Option<Result<Vec<SocketAddr>, Error>> {
        let connected_to = keep_alive.backend.map(|it| it.ip());
        let found = self.resolve_and_check(target, networks, connected_to).await;
        if let Err(Error::Resolve { source, .. }) = &found
            && source.kind() == io::ErrorKind::WouldBlock
        {
            keep_alive.replacement = Replacement::Postponed;
            return None;
        }
        (keep_alive.connection, keep_alive.backend) = (None, None);
        Some(found)
    }

    async fn resolve_and_check(
        &self,
        target: &Target,
        networks: &[IpNet],
        connected_to: Option<IpAddr>,
    ) -> Result<Vec<SocketAddr>, Error> {
        if let Some(listener) = self.own_listener {
            return Ok(vec![listener]);
        }
        let (host, options) = (target.host.clone(), &self.inner.options);
        let fallback = Fallback {
            verifies_name: !target.is_http,
            connected_to,
        };
        let (resolver, port) = (&options.resolver, target.port);
        let found: Result<Vec<SocketAddr>, _> = if let Some(known) = &self.known_addresses {
            Ok(known.iter().map(|ip| SocketAddr::new(*ip, port)).collect())
        } else {
            let query = Query {
                namespace: &self.namespace,
                host: &host,
                port,
                fallback,
            };
            resolver.resolve(query).await
        };
        let mut addresses = match found {
            Ok(addresses) => addresses,
            Err(source) => return Err(Error::Resolve { host, source }),
        };
        // The metadata services of clouds are refused even within an allowed network.
        if addresses
            .iter()
            .any(|it| METADATA_ADDRESSES.contains(&address::to_canonical(it.ip())))
        {
            let range = "a link-local";
            return Err(Error::Refused { host, range });
        }
        if target.is_http || self.is_confined {
            addresses.retain(|address| address::is_in_networks(address.ip(), networks));
            if addresses.is_empty() && self.is_confined {
                let range = "an unexpected";
                return Err(Error::Refused { host, range });
            }
            if addresses.is_empty() {
                return Err(Error::Url("must begin with https://"));
            }
            return Ok(addresses);
        }
        let mut refused_range = None;
        addresses.retain(|address| {
            if address::is_in_networks(address.ip(), networks) {
                return true;
            }
            let checked = address::check(address.ip(), &options.allowed);
            refused_range = refused_range.or_else(|| checked.err());
            checked.is_ok()
        });
        match refused_range {
            // A proxy gets the name, and might choose the refused one of its addresses.
            Some(range) if addresses.is_empty() || self.proxy_for(target).is_some() => {
                Err(Error::Refused { host, range })
            }
            _ => Ok(addresses),
        }
    }
}
