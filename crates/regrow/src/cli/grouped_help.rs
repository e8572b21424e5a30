//! Headings between the commands of `regrow --help`. Clap itself lists subcommands without any.

use clap::Command;
use std::fmt::Write;

/// The headings, each with the first command below it. Commands are listed in the order of `super::Command`.
const HEADINGS: [(&str, &str); 9] = [
    ("Run services", "up"),
    ("Manage containers", "image"),
    ("Build and package", "build"),
    ("Run jobs and commands", "job"),
    ("Manage the cluster", "agent"),
    ("Control access", "key"),
    ("Use the store", "kv"),
    ("Run Redis clusters", "redis"),
    ("Other", "example"),
];

/// Adds the list of commands, with headings, to the help of `regrow`.
pub(super) fn add(command: Command) -> Command {
    let header = command.get_styles().get_header();
    let name_style = command.get_styles().get_literal();
    let width = command.get_subcommands().map(|one| one.get_name().len()).max().unwrap_or(0);
    let mut list = format!("{header}Commands:{header:#}\n");
    for one in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        let name = one.get_name();
        if let Some((heading, _)) = HEADINGS.iter().find(|(_, first)| *first == name) {
            let _ = writeln!(list, " {heading}:");
        }
        let about = one.get_about().map(ToString::to_string).unwrap_or_default();
        let _ = writeln!(list, "  {name_style}{name:<width$}{name_style:#}  {about}");
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}\n{header}Options:{header:#}\n{{options}}\n\n\
         `regrow COMMAND --help` shows the options of a command, with examples.\n"
    );
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    /// Every heading has its commands, and each line fits into a terminal of 80 columns.
    #[test]
    fn commands_have_headings() {
        let help = add(super::super::Cli::command()).render_help().to_string();
        for (heading, first) in HEADINGS {
            assert!(help.contains(&format!("\n {heading}:\n  {first} ")), "{heading}: {help}");
        }
        let list = help.lines().skip_while(|line| *line != "Commands:").take_while(|line| !line.is_empty());
        for line in list {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}
