//! A set of chains of iptables that belong to one agent, and the scripts that replace or remove it in one step.

use regrow_model::Digest;
use std::collections::{BTreeMap, BTreeSet};

const TABLES: [&str; 3] = ["filter", "nat", "mangle"];
/// This hook is there only while Docker is.
pub(super) const DOCKER_HOOK: &str = "DOCKER-USER";

/// The chains whose names have the same id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Rules(pub(super) Vec<Chain>);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Chain {
    pub(super) table: &'static str,
    /// Without the id.
    pub(super) name: String,
    /// The chains that jump to it, before their own rules.
    pub(super) hooks: &'static [&'static str],
    pub(super) rules: Vec<String>,
    /// A rule at the end of each hook, behind the chains of all agents on the machine. It is never removed.
    pub(super) last_in_hooks: Option<String>,
}

/// The output of `iptables-save`, as pairs of a table and a line.
pub(crate) struct SavedRules<'a>(Vec<(&'a str, &'a str)>);

impl Rules {
    /// Adds an empty chain that is named after all rules. It tells them from earlier ones that somebody has saved and restored.
    pub(super) fn stamped(mut chains: Vec<Chain>) -> Rules {
        let digest = Digest::of(chains.iter().flat_map(|chain| &chain.rules).map(String::as_bytes));
        chains.push(Chain::new("mangle", &digest.short(), &[], Vec::new()));
        Rules(chains)
    }

    /// Whether the kernel has each chain with as many rules, and all jumps. A reload of the firewall removes them.
    pub(crate) fn seem_loaded(&self, id: &str, saved: &SavedRules<'_>) -> bool {
        self.0.iter().all(|chain| {
            let count = saved.count(chain.table, &format!("-A {} ", full_name(id, &chain.name)));
            let exists = saved.count(chain.table, &format!(":{} ", full_name(id, &chain.name))) > 0;
            exists && count == chain.rules.len() && chain.missing_jumps(id, saved).is_empty()
        })
    }

    /// The input of `iptables-restore --noflush`. It removes all other chains with this id. Each table is one transaction.
    pub(crate) fn script(&self, id: &str, saved: &SavedRules<'_>) -> String {
        TABLES.map(|table| transaction(table, &self.table_lines(table, id, saved))).concat()
    }

    /// The same as [`Rules::script`] for a kernel that has the `loaded` rules; `None`: one of them must be removed.
    ///
    /// This is several times as fast: before the kernel frees a rule, it waits until no CPU reads it.
    /// The script fails if a jump to the chains is missing, as after a reload of the firewall, so it needs no `iptables-save`.
    pub(crate) fn insertions(&self, id: &str, loaded: &Rules) -> Option<String> {
        let mut unseen: BTreeMap<&str, &Chain> = loaded.0.iter().map(|chain| (chain.name.as_str(), chain)).collect();
        let mut script = String::new();
        for table in TABLES {
            let mut checks = Vec::new();
            let mut declarations = Vec::new();
            let mut insertions = Vec::new();
            for chain in self.0.iter().filter(|chain| chain.table == table) {
                let name = full_name(id, &chain.name);
                checks.extend(chain.hooks.iter().map(|hook| format!("-C {hook} -j {name}")));
                let old = unseen.remove(chain.name.as_str());
                if old.is_none() {
                    declarations.push(format!(":{name} - [0:0]"));
                }
                let added = chain.added_since(old)?;
                insertions.extend(added.iter().map(|(position, rule)| format!("-I {name} {position} {rule}")));
            }
            script += &transaction(table, &[checks, declarations, insertions].concat());
        }
        // An earlier stamp stays until the next whole load.
        unseen.values().all(|chain| chain.rules.is_empty() && chain.hooks.is_empty()).then_some(script)
    }

    fn table_lines(&self, table: &str, id: &str, saved: &SavedRules<'_>) -> Vec<String> {
        let chains = Vec::from_iter(self.0.iter().filter(|chain| chain.table == table));
        let wanted: BTreeSet<String> = chains.iter().map(|chain| full_name(id, &chain.name)).collect();
        let unwanted = &saved.own_chains(table, id) - &wanted;

        // To declare a chain empties it.
        let mut lines = Vec::from_iter(wanted.iter().chain(&unwanted).map(|name| format!(":{name} - [0:0]")));
        for chain in chains {
            let name = full_name(id, &chain.name);
            lines.extend(chain.rules.iter().map(|rule| format!("-A {name} {rule}")));
            lines.extend(chain.missing_jumps(id, saved));
        }
        let own_prefix = full_name(id, "");
        for (from, to) in saved.lines(table).filter_map(|line| line.strip_prefix("-A ")?.split_once(" -j ")) {
            if unwanted.contains(to) && !from.starts_with(&own_prefix) {
                lines.push(format!("-D {from} -j {to}"));
            }
        }
        lines.extend(unwanted.iter().map(|name| format!("-X {name}")));
        lines
    }
}

impl Chain {
    pub(super) fn new(table: &'static str, name: &str, hooks: &'static [&'static str], rules: Vec<String>) -> Chain {
        Chain { table, name: name.to_owned(), hooks, rules, last_in_hooks: None }
    }

    /// Its new rules with their positions, from 1 on; `None`: it differs in more than these.
    fn added_since(&self, old: Option<&Chain>) -> Option<Vec<(usize, &String)>> {
        if old.is_none() && !self.hooks.is_empty() {
            return None;
        }
        let mut unseen = old.into_iter().flat_map(|old| &old.rules).peekable();
        let added = (1..).zip(&self.rules).filter(|(_, rule)| unseen.next_if_eq(rule).is_none()).collect();
        unseen.next().is_none().then_some(added)
    }

    fn missing_jumps(&self, id: &str, saved: &SavedRules<'_>) -> Vec<String> {
        let has_line = |start: String| saved.count(self.table, &start) > 0;
        let jump = format!("-j {}", full_name(id, &self.name));
        let mut missing = Vec::new();
        for hook in self.hooks.iter().filter(|hook| **hook != DOCKER_HOOK || has_line(format!(":{hook} "))) {
            if !has_line(format!("-A {hook} {jump}")) {
                missing.push(format!("-I {hook} {jump}"));
            }
            let last = self.last_in_hooks.as_ref().map(|rule| format!("-A {hook} {rule}"));
            missing.extend(last.filter(|line| !has_line(line.clone())));
        }
        missing
    }
}

impl<'a> SavedRules<'a> {
    pub(crate) fn parse(text: &'a str) -> SavedRules<'a> {
        let mut table = "";
        let line = |line: &'a str| {
            table = line.strip_prefix('*').unwrap_or(table);
            (table, line)
        };
        SavedRules(text.lines().map(line).collect())
    }

    fn lines(&self, table: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(of_table, _)| *of_table == table).map(|(_, line)| *line)
    }

    fn count(&self, table: &str, start: &str) -> usize {
        self.lines(table).filter(|line| line.starts_with(start)).count()
    }

    fn own_chains(&self, table: &str, id: &str) -> BTreeSet<String> {
        let prefix = full_name(id, "");
        let declared = self.lines(table).filter_map(|line| line.strip_prefix(':')?.split(' ').next());
        declared.filter(|name| name.starts_with(&prefix)).map(str::to_owned).collect()
    }
}

/// The input of `iptables-restore --noflush` that removes all chains with this id.
pub(crate) fn removal(id: &str, saved: &SavedRules<'_>) -> String {
    Rules(Vec::new()).script(id, saved)
}

/// At most 28 bytes fit.
pub(super) fn full_name(id: &str, name: &str) -> String {
    format!("REGROW-{id}-{name}")
}

fn transaction(table: &str, lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format!("*{table}\n{}\nCOMMIT\n", lines.join("\n")) }
}
