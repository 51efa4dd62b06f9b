//! Words the beginning of the commands that the page shows, so that they run as pasted and reach the page's cluster.

use std::{
    env,
    ffi::OsStr,
    path::{self, Path, PathBuf},
};

use command::output::shell_word;
use ops::kube::kubeconfig::Selection;

const PROGRAM: &str = "zen-fabric";

/// What stands in a command in place of each program's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pasted {
    /// Without the flags that name the cluster.
    pub(crate) program: String,
    pub(crate) zen_fabric: String,
    pub(crate) kubectl: String,
}

/// For a reader on another machine, who has their own program and kubeconfig.
impl Default for Pasted {
    fn default() -> Self {
        Self::of(PROGRAM, &[], None)
    }
}

impl Pasted {
    /// For a reader on this machine, who may paste in any folder, and in a shell without this process's variables.
    #[must_use]
    pub fn on_this_machine(cluster: Option<&Selection>) -> Self {
        let program = env::current_exe().ok();
        let path = env::var_os("PATH").unwrap_or_default();
        let program = program.filter(|it| !is_found_by_name(it, &path));
        let program = program.as_deref().and_then(Path::to_str);
        let files = cluster.iter().flat_map(|it| &it.files);
        let files = files.map(|file| path::absolute(file).unwrap_or_else(|_| file.clone()));
        let context = cluster.and_then(|it| it.context.as_deref());
        Self::of(
            program.unwrap_or(PROGRAM),
            &files.collect::<Vec<_>>(),
            context,
        )
    }

    fn of(program: &str, files: &[PathBuf], context: Option<&str>) -> Self {
        let names: Vec<_> = files.iter().map(|it| it.display().to_string()).collect();
        let names = shell_word(&names.join(":"));
        // The flag of kubectl takes only one file.
        let (variable, mut flags) = match files {
            [] => (String::new(), String::new()),
            [_] => (String::new(), format!(" --kubeconfig={names}")),
            _ => (format!("KUBECONFIG={names} "), String::new()),
        };
        flags.extend(context.map(|name| format!(" --context={}", shell_word(name))));
        Self {
            program: shell_word(program),
            zen_fabric: format!("{variable}{}{flags}", shell_word(program)),
            kubectl: format!("{variable}kubectl{flags}"),
        }
    }
}

/// Returns whether a shell with this `PATH` runs `program` for the word `zen-fabric`.
fn is_found_by_name(program: &Path, path: &OsStr) -> bool {
    let found = env::split_paths(path).find_map(|it| it.join(PROGRAM).canonicalize().ok());
    found.is_some_and(|it| it == program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_files_go_into_the_variable_and_spaces_are_quoted() {
        let one = Pasted::of("/my bin/zen-fabric", &["/a b".into()], Some("eu"));
        assert_eq!(
            one.zen_fabric,
            "'/my bin/zen-fabric' --kubeconfig='/a b' --context=eu"
        );
        let two = Pasted::of(PROGRAM, &["/a".into(), "/b".into()], None);
        assert_eq!(two.kubectl, "KUBECONFIG=/a:/b kubectl");
        assert_eq!(Pasted::default().zen_fabric, "zen-fabric");
    }
}
