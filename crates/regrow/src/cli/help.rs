//! The lists of commands in `regrow --help` and `regrow help --all`.

use clap::Command;
use std::fmt::Write;

/// The commands that `regrow --help` describes, in this order.
const FOR_APPS: [&str; 12] =
    ["deploy", "status", "logs", "env", "scale", "restart", "rollback", "shell", "domain", "open", "ui", "app"];
const FOR_CLUSTERS: [&str; 5] = ["cluster", "up", "apply", "explain", "doctor"];

/// The width of the list of nouns.
const COLUMNS: usize = 80;

/// Makes `regrow --help` fit on one screen: the everyday commands, and the names of the nouns.
pub(super) fn everyday(command: Command) -> Command {
    let section = |title, names: &[&str]| {
        describe(&command, title, names.iter().filter_map(|name| command.find_subcommand(name)))
    };
    let described =
        [section("In an app's folder, or with --app", &FOR_APPS), section("For servers", &FOR_CLUSTERS)].join("\n");
    let is_described = |name: &&str| FOR_APPS.contains(name) || FOR_CLUSTERS.contains(name);
    let mut nouns = vec![String::new()];
    for noun in
        sorted(&command).filter(|one| one.has_subcommands()).map(Command::get_name).filter(|name| !is_described(name))
    {
        match nouns.last_mut().filter(|line| line.len() + 2 + noun.len() <= COLUMNS) {
            Some(line) => *line += &format!("  {noun}"),
            None => nouns.push(format!("  {noun}")),
        }
    }
    let (header, nouns) = (*command.get_styles().get_header(), nouns.join("\n"));
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let note = super::variant::NOTE.map(|note| format!("\n{note}\n")).unwrap_or_default();
    command.help_template(format!(
        "{about}\n{{usage-heading}} {{usage}}\n\n{described}\n{header}Commands with subcommands, such as `regrow group scale`:{header:#}\n{nouns}\n\n\
         `regrow COMMAND --help` has examples. `regrow help --all` lists all commands.\n{note}"
    ))
}

/// The text of `regrow help --all`.
pub(super) fn all(command: Command) -> String {
    let described = describe(&command, "Commands", sorted(&command));
    let template =
        format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{described}\nOptions:\n{{options}}\n");
    command.help_template(template).render_long_help().to_string()
}

fn sorted(command: &Command) -> impl Iterator<Item = &Command> {
    let mut all: Vec<&Command> = command.get_subcommands().filter(|one| !one.is_hide_set()).collect();
    all.sort_by_key(|one| one.get_name());
    all.into_iter()
}

fn describe<'a>(regrow: &Command, title: &str, commands: impl Iterator<Item = &'a Command>) -> String {
    let (header, literal, commands) =
        (regrow.get_styles().get_header(), regrow.get_styles().get_literal(), Vec::from_iter(commands));
    let width = commands.iter().map(|one| one.get_name().len()).max().unwrap_or(0);
    let mut list = format!("{header}{title}:{header:#}\n");
    for one in commands {
        let about = one.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = writeln!(list, "  {literal}{:<width$}{literal:#}  {about}", one.get_name());
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::command;

    #[test]
    fn help_fits_on_one_screen() {
        let help = everyday(command()).render_long_help().to_string();
        assert!(help.lines().count() <= 30, "{help}");
        assert!(FOR_APPS.iter().chain(&FOR_CLUSTERS).all(|name| help.contains(&format!("\n  {name} "))), "{help}");
        let all = all(command());
        let list = all.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
        for line in help.lines().chain(list) {
            assert!(line.chars().count() <= COLUMNS, "{line}");
        }
    }
}
