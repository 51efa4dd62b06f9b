//! Corrects the address under which other cores reach this one.

use std::net::SocketAddrV4;

/// Turns `[10.0.0.7]:8083` into `10.0.0.7:8083`. A template that writes `[$(POD_IP)]` can't know the Pod's IP family.
pub(super) fn without_ipv4_brackets(address: &str) -> String {
    let plain = address.replace(['[', ']'], "");
    if plain.parse::<SocketAddrV4>().is_ok() {
        plain
    } else {
        address.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ipv6_addresses_keep_their_brackets() {
        assert_eq!(without_ipv4_brackets("[10.0.0.7]:8083"), "10.0.0.7:8083");
        for address in ["[fd00::7]:8083", "10.0.0.7:8083", "core-0.core:8083"] {
            assert_eq!(without_ipv4_brackets(address), address);
        }
    }
}
