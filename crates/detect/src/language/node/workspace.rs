//! Several packages with one lock file.

use super::manifest::Manifest;
use crate::Source;
use crate::language::server_among;
use crate::source::{folder_of, regex, texts};
use std::collections::BTreeSet;

/// Whether the workspace at the top of `source` has a package in this folder.
pub fn is_workspace_member(source: &Source<'_>, folder: &str) -> bool {
    is_covered(&patterns(source), folder)
}

/// The top package, and then those of its workspace.
pub(super) fn packages<'a>(source: &Source<'a>) -> Vec<Manifest<'a>> {
    let patterns = patterns(source);
    let folders = source.paths().filter(|path| path.ends_with("/package.json")).map(folder_of);
    let members = folders.filter(|folder| is_covered(&patterns, folder));
    [""].into_iter().chain(members).map(|folder| Manifest::read(source, folder)).collect()
}

/// The package in whose folder the command runs, or else the top one if it can start, or else the only app among the others.
pub(super) fn deployed<'p, 'a>(source: &Source<'_>, packages: &'p [Manifest<'a>]) -> &'p Manifest<'a> {
    let top = &packages[0];
    let apps = apps(source, packages);
    let is_chosen = !source.member.is_empty()
        || top.script("start").is_some()
        || source.first_of(&["Procfile", "regrow.yaml"]).is_some() && top.script("build").is_some();
    let folder = if is_chosen { source.member } else { server_among(&apps).copied().unwrap_or_default() };
    packages.iter().find(|package| package.folder == folder).unwrap_or(top)
}

/// The folders of the packages that are no libraries.
pub(super) fn apps<'a>(source: &Source<'_>, packages: &[Manifest<'a>]) -> Vec<&'a str> {
    packages.iter().filter(|package| super::frameworks::is_app(source, package)).map(|package| package.folder).collect()
}

/// A package after those that it depends on. The script of the top package builds the others itself.
pub(super) fn build_order<'p, 'a>(app: &'p Manifest<'a>, packages: &'p [Manifest<'a>]) -> Vec<&'p Manifest<'a>> {
    let mut order = Vec::new();
    let members = if app.folder.is_empty() { &[] } else { &packages[1..] };
    visit(app, members, &mut BTreeSet::new(), &mut order);
    order
}

fn visit<'p, 'a>(
    package: &'p Manifest<'a>,
    members: &'p [Manifest<'a>],
    seen: &mut BTreeSet<&'a str>,
    order: &mut Vec<&'p Manifest<'a>>,
) {
    if seen.insert(package.folder) {
        let needed =
            members.iter().filter(|other| other.json["name"].as_str().is_some_and(|name| package.depends_on(name)));
        needed.for_each(|other| visit(other, members, seen, order));
        order.push(package);
    }
}

fn patterns(source: &Source<'_>) -> Vec<String> {
    let listed = &source.json("package.json")["workspaces"];
    let mut patterns = Vec::from_iter(texts(listed).chain(texts(&listed["packages"])).map(str::to_owned));
    let of_pnpm = source.text("pnpm-workspace.yaml");
    patterns.extend(
        regex(r#"(?:^\s*-|[\[,])\s*["']?([^"'\s,\]]+)"#).captures_iter(&of_pnpm).map(|found| found[1].to_owned()),
    );
    patterns
}

fn is_covered(patterns: &[String], folder: &str) -> bool {
    let is_excluded = patterns
        .iter()
        .filter_map(|pattern| pattern.strip_prefix('!'))
        .any(|pattern| !pattern.starts_with("**") && matches(pattern, folder));
    !is_excluded && patterns.iter().any(|pattern| matches(pattern, folder))
}

/// `*` stands for a part of one name, and `**` for the rest of the path.
fn matches(pattern: &str, folder: &str) -> bool {
    let mut names = folder.split('/');
    for part in pattern.split('/').filter(|part| !matches!(*part, "" | ".")) {
        let fits = |name: &str| {
            part.split_once('*').map_or(name == part, |(start, end)| name.starts_with(start) && name.ends_with(end))
        };
        if part == "**" {
            return true;
        }
        if !names.next().is_some_and(fits) {
            return false;
        }
    }
    names.next().is_none()
}
