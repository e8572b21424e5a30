//! The statements that add earlier rows to the tables of a database that serves. They change no row that it has.

use postgres_protocol::escape::escape_literal;
use serde::Deserialize;

/// Begins each line of the script's output that is for the user.
pub(crate) const RESULT_MARK: &str = "regrow: ";

/// One table, as `describe_table.sql` returns it. All names are SQL.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Table {
    /// With its schema.
    pub(crate) name: String,
    /// Without the generated ones.
    pub(crate) columns: Vec<String>,
    primary_key: Vec<String>,
    is_partitioned: bool,
    /// It and its partitions.
    pub(crate) parts: Vec<String>,
    /// Its policies also apply to the app.
    is_forced: bool,
    /// For a partition without further ones: the statement that creates it with the indexes of its parent.
    pub(crate) creation_as_partition: Option<String>,
    /// They have fired for each earlier row already.
    insert_triggers: Vec<String>,
    /// The foreign keys that lead to it. `DROP TABLE … CASCADE` removes them too.
    references: Vec<Reference>,
    sequences: Vec<Sequence>,
}

#[derive(Clone, Debug, Deserialize)]
struct Reference {
    table: String,
    name: String,
    definition: String,
}

#[derive(Clone, Debug, Deserialize)]
struct Sequence {
    name: String,
    last_value: i64,
}

/// A table at the earlier moment, and now.
pub(crate) struct TableRestore {
    pub(crate) earlier: Table,
    /// `None`: it was dropped.
    pub(crate) present: Option<Table>,
}

impl Table {
    /// For `from`: its own rows, without those of tables that inherit from it.
    pub(crate) fn own_rows(&self) -> String {
        if self.is_partitioned { self.name.clone() } else { format!("only {}", self.name) }
    }
}

impl TableRestore {
    /// Those that it has had then and has now.
    pub(crate) fn columns(&self) -> Vec<&str> {
        let exists = |column: &&String| self.present.as_ref().is_none_or(|present| present.columns.contains(column));
        self.earlier.columns.iter().filter(exists).map(String::as_str).collect()
    }

    /// An earlier column and a new one, if the first can have been renamed. Its values would then be missing for good.
    pub(crate) fn possible_rename(&self) -> Option<(&String, &String)> {
        let present = &self.present.as_ref()?.columns;
        let earlier = &self.earlier.columns;
        let gone = earlier.iter().find(|column| !present.contains(column));
        gone.zip(present.iter().find(|column| !earlier.contains(column)))
    }

    /// The condition that the rows `present` and `earlier` have the same primary key. `None`: they have no common one.
    fn same_key(&self, present: &Table) -> Option<String> {
        let columns = self.columns();
        let key = Vec::from_iter(present.primary_key.iter().map(String::as_str));
        let is_common = !key.is_empty() && key.iter().all(|column| columns.contains(column));
        is_common.then(|| format!("({}) = ({})", qualified("present", &key), qualified("earlier", &key)))
    }

    /// For `from`: the rows in the table `copy` whose key `present` has with other values.
    fn changed_rows(&self, present: &Table, copy: &str) -> Option<String> {
        let same_key = self.same_key(present)?;
        let [now, then] = ["present", "earlier"].map(|alias| qualified(alias, &self.columns()));
        let table = present.own_rows();
        Some(format!("{copy} earlier join {table} present on {same_key} where row({now})::text <> row({then})::text"))
    }

    /// The query for the rows in the table `copy` that `present` lacks.
    fn missing_rows(&self, present: &Table, copy: &str) -> String {
        let columns = self.columns();
        let table = present.own_rows();
        if let Some(same_key) = self.same_key(present) {
            return format!(
                "select * from {copy} earlier where not exists (select from {table} present where {same_key})"
            );
        }
        // Some types, such as json, can be compared only as text.
        let as_text = format!("select row({})::text", columns.join(", "));
        format!("select (line::{copy}).* from ({as_text} from {copy} except all {as_text} from {table}) missing (line)")
    }
}

/// The file with the earlier rows of a table, in the script's working folder.
pub(crate) fn rows_file(number: usize) -> String {
    format!("rows-{number}")
}

/// A script for psql, as one transaction. `definitions`: the files that create the dropped tables, and their indexes and constraints.
pub(crate) fn script(tables: &[TableRestore], definitions: Option<[&str; 2]>) -> String {
    let include = |part: usize| definitions.map(|files| format!("\\include {}", files[part]));
    let mut lines = vec!["set synchronous_commit = on; set client_encoding = 'UTF8'; begin;".to_owned()];
    lines.extend(include(0));
    // pg_dump empties it, and the app's triggers need it.
    lines.push("reset search_path;".to_owned());
    let mut inserts = Vec::new();
    let mut results = Vec::new();
    let mut afterwards = Vec::new();
    for (number, table) in tables.iter().enumerate() {
        let name = &table.earlier.name;
        let columns = table.columns().join(", ");
        let file = rows_file(number);
        let Some(present) = &table.present else {
            lines.extend(table.earlier.creation_as_partition.clone());
            lines.push(format!("\\copy {name} ({columns}) from '{file}'"));
            results.push(format!("select {} || count(*) from {name}", result(name, "the table is back; rows")));
            continue;
        };
        let copy = format!("regrow_earlier_{number}");
        lines.push(format!("create temporary table {copy} as select {columns} from {name} limit 0;"));
        lines.push(format!("\\copy {copy} from '{file}'"));
        lines.push(format!("analyze {copy};"));
        if present.is_forced {
            lines.push(format!("alter table {name} no force row level security;"));
            afterwards.push(format!("alter table {name} force row level security;"));
        }
        for trigger in &present.insert_triggers {
            lines.push(format!("alter table {name} disable trigger {trigger};"));
            afterwards.push(format!("alter table {name} enable trigger {trigger};"));
        }
        let rows = table.missing_rows(present, &copy);
        inserts.push(format!(
            "added_{number} as (insert into {name} ({columns}) overriding system value {rows} returning 1)"
        ));
        results.push(format!("select {} || count(*) from added_{number}", result(name, "rows that are back")));
        if let Some(changed) = table.changed_rows(present, &copy) {
            let label = result(name, "rows that are not restored, because their key has other values now");
            results.push(format!("select {label} || count(*) from {changed} having count(*) > 0"));
        }
    }
    // Foreign keys are checked at the end of a statement, so the order of the tables does not matter.
    let with = if inserts.is_empty() { String::new() } else { format!("with {}\n", inserts.join(",\n")) };
    lines.push(format!("{with}{};", results.join("\nunion all ")));
    lines.push("set constraints all immediate;".to_owned());
    lines.extend(afterwards);
    lines.extend(include(1));
    lines.push(include_str!("add_reference.sql").to_owned());
    let dropped = tables.iter().filter(|table| table.present.is_none());
    lines.extend(dropped.flat_map(|table| &table.earlier.references).map(add_reference));
    lines.extend(tables.iter().flat_map(|table| &table.earlier.sequences).map(advance));
    lines.push("commit;".to_owned());
    lines.join("\n")
}

fn qualified(alias: &str, columns: &[&str]) -> String {
    Vec::from_iter(columns.iter().map(|column| format!("{alias}.{column}"))).join(", ")
}

fn result(table: &str, label: &str) -> String {
    escape_literal(&format!("{RESULT_MARK}{table}: {label}: "))
}

fn add_reference(Reference { table, name, definition }: &Reference) -> String {
    let arguments = [table, name, definition].map(|text| escape_literal(text)).join(", ");
    let label = escape_literal(&format!("{RESULT_MARK}{table}: the foreign key {name} "));
    format!("select {label} || pg_temp.regrow_add_reference({arguments});")
}

/// Moves a sequence past the earlier rows, and never back. One that was just created or restarted has no last value.
fn advance(Sequence { name, last_value }: &Sequence) -> String {
    format!(
        "select setval(seqrelid, {last_value}) from pg_sequence where seqrelid = to_regclass({})
            and sign({last_value}::numeric - coalesce(pg_sequence_last_value(seqrelid), nextval(seqrelid))) = sign(seqincrement);",
        escape_literal(name)
    )
}
