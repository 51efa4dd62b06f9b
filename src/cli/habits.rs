//! Rewrites what users of kubectl type, and clap can't take, into an equal command line.

use std::ffi::OsString;

/// Flags with a value that kubectl also takes before the verb.
const LEADING_FLAGS: [&str; 4] = ["-n", "--namespace", "--context", "--kubeconfig"];

pub(super) fn rewrite(args: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut args = args.into_iter().peekable();
    let (mut line, mut moved) = (Vec::from_iter(args.next()), Vec::new());
    // They may stand before the verb, and before its noun.
    for _ in 0..2 {
        while let Some(flag) = args.next_if(|it| it.to_str().is_some_and(is_leading_flag)) {
            let has_value = LEADING_FLAGS.iter().any(|it| flag == *it);
            moved.push(flag);
            moved.extend(args.next_if(|_| has_value));
        }
        let Some(verb) = args.next_if(|it| it == "get" || it == "describe") else {
            break;
        };
        line.push(verb);
    }
    while let Some(arg) = args.next_if(|it| it != "--") {
        let follows_describe = line.get(1..).is_some_and(|it| it == ["describe"]);
        match arg.to_str() {
            Some("--dry-run=client" | "--dry-run=server") => line.push("--dry-run".into()),
            Some("--dry-run=none") => {}
            Some(text)
                if follows_describe
                    && let Some((kind @ ("event" | "destination"), name)) =
                        text.split_once('/') =>
            {
                line.extend([kind.into(), name.into()]);
            }
            Some(_) | None => line.push(arg),
        }
    }
    line.extend(moved.into_iter().chain(args));
    line
}

fn is_leading_flag(arg: &str) -> bool {
    let name = arg.split('=').next().unwrap_or_default();
    arg.starts_with("-n")
        || LEADING_FLAGS.contains(&name)
        || matches!(arg, "-A" | "--all-namespaces")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_move_behind_the_verb() {
        for (typed, meant) in [
            (
                "z -n shop --context=eu get events",
                "z get events -n shop --context=eu",
            ),
            (
                "z -nshop retry --dry-run=client -- -a",
                "z retry --dry-run -nshop -- -a",
            ),
            ("z get -A events", "z get events -A"),
            ("z describe -n a event/1", "z describe event 1 -n a"),
            ("z describe event/evt_1", "z describe event evt_1"),
            ("z describe event event/1", "z describe event event/1"),
            ("z describe destination/a", "z describe destination a"),
            ("z --help", "z --help"),
        ] {
            assert_eq!(
                rewrite(typed.split(' ').map(Into::into)).join(" ".as_ref()),
                meant
            );
        }
    }
}
