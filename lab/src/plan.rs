//! Chooses the programs, images and chart of a lab, and puts them into its folder.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use clap::Args;
use harness::error::{Attempt as _, Result};

use crate::{
    release::{Release, VERSION},
    shell::{REPOSITORY, output_of, script},
};

/// The chart's default repository, and that of the production guide. Each image has both names.
const REPOSITORIES: [&str; 2] = [
    "docker.io/library/zen-fabric",
    "images.example.com/zen-fabric",
];

/// A second tag of this release's image, which a trial rolls out as a new version.
pub(crate) const NEXT_TAG: &str = "next";

#[derive(Clone, Debug, Args)]
pub(crate) struct Plan {
    /// The zen-fabric program that the charts install
    #[arg(long, default_value = "target/release/zen-fabric", value_parser = absolute)]
    binary: PathBuf,
    /// Another release, which charts can install by its tag
    #[arg(long = "image", value_name = "TAG=BINARY", value_parser = image)]
    pub(crate) others: Vec<(String, PathBuf)>,
    /// Take the program, the image and the chart from this folder, which `make release` has made
    #[arg(long, value_name = "DIR", conflicts_with_all = ["binary", "others"], value_parser = absolute)]
    release: Option<PathBuf>,
    /// Folder for the lab's files; the lab deletes everything in it at the start, but its images and the logs of failed parts
    #[arg(long, default_value = "target/lab", value_parser = absolute)]
    pub(crate) dir: PathBuf,
}

impl Plan {
    /// Fills the folders `bin`, `images` and `charts`, which all runs of one command share.
    pub(crate) async fn provide(&self) -> Result<()> {
        let (bin, images) = (self.dir.join("bin"), self.dir.join("images"));
        output_of(script("programs.sh").arg(&bin), "find the lab's programs").await?;
        link(
            &std::env::current_exe().attempt("find this program")?,
            &bin.join("lab"),
        )?;
        fs::create_dir_all(&images).attempt(format!("make {}", images.display()))?;
        output_of(
            script("image.sh").arg(images.join("shell.tar")),
            "make the image shell:1",
        )
        .await?;

        let (binary, list) = if let Some(folder) = &self.release {
            let release = Release::unpack(folder, &self.dir).await?;
            let reference = &release.image_reference;
            let digest = reference.rsplit('@').next().unwrap_or_default();
            let names = [names(&format!(":{VERSION}")), names(&format!("@{digest}"))].join(" ");
            let list = format!("{}\t{reference} {names}\n", release.image_archive.display());
            (release.binary, list)
        } else {
            link(
                &Path::new(REPOSITORY).join("charts"),
                &self.dir.join("charts"),
            )?;
            (self.binary.clone(), self.pack(&images).await?)
        };
        link(&binary, &bin.join("zen-fabric"))?;
        // The last line is that of this release.
        let list = format!("{} {}:{NEXT_TAG}\n", list.trim_end(), REPOSITORIES[1]);
        fs::write(images.join("list"), list).attempt("write the list of images")
    }

    /// Makes an image of each program. Returns a line for each, with its archive and its names.
    async fn pack(&self, images: &Path) -> Result<String> {
        // Each archive is imported under this release's tag first, so this release comes last.
        let own = (VERSION.to_owned(), self.binary.clone());
        let mut lines = Vec::new();
        for (tag, binary) in self.others.iter().chain([&own]) {
            let archive = images.join(format!("zen-fabric-{tag}.tar"));
            let attempt = format!("make an image of {}", binary.display());
            output_of(script("image.sh").arg(&archive).arg(binary), &attempt).await?;
            lines.push(format!(
                "{}\t{}\n",
                archive.display(),
                names(&format!(":{tag}"))
            ));
        }
        Ok(lines.concat())
    }
}

fn names(ending: &str) -> String {
    REPOSITORIES
        .map(|repository| format!("{repository}{ending}"))
        .join(" ")
}

pub(crate) fn link(target: &Path, name: &Path) -> Result<()> {
    symlink(target, name).attempt(format!("make the link {}", name.display()))
}

fn absolute(path: &str) -> std::result::Result<PathBuf, String> {
    std::path::absolute(path).map_err(|error| error.to_string())
}

fn image(text: &str) -> std::result::Result<(String, PathBuf), String> {
    let parts = text
        .split_once('=')
        .filter(|(tag, _)| !tag.is_empty() && !tag.contains('/'));
    let (tag, binary) = parts.ok_or("it is not of the form TAG=BINARY")?;
    Ok((tag.to_owned(), absolute(binary)?))
}
