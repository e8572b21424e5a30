//! Gives a well-known server the volume that its service leaves to the image. Only a named one is data, and has backups.

use crate::app::App;
use crate::project::Project;
use crate::volumes;
use regrow_model::image::ImageName;
use serde_json::{Value, json};
use std::path::Path;

/// From this version on, the image has its `VOLUME` one folder higher. Source: Docker Hub, "postgres", PGDATA.
const POSTGRES_MOVED: u32 = 18;

/// `name`: that of the service's group.
pub(crate) fn keep_data(project: &Project<'_>, app: &App<'_>, name: &str, service: &str, group: &mut Value) {
    let Some(of_image) = group["image"].as_str().and_then(data_folder) else { return };
    let chosen = group["environment"]["PGDATA"].as_str().filter(|path| path.starts_with('/'));
    let folder = chosen.filter(|path| !Path::new(path).starts_with(of_image)).unwrap_or(of_image).to_owned();
    // The image's own `VOLUME` hides a mount above it.
    let is_hidden = folder == of_image;
    let overlaps =
        |target: &str| Path::new(target).starts_with(&folder) || !is_hidden && Path::new(&folder).starts_with(target);
    let mut in_memory =
        group["tmpfs"].as_array().into_iter().flatten().filter_map(|mount| mount.as_str()?.split(':').next());
    let has_storage = volumes::of_group(group).any(|volume| overlaps(&volume.target)) || in_memory.any(overlaps);
    // A new volume would start empty in the place of the one that a running database has filled.
    let is_running = app.current_groups.contains(name);
    let has_it = app.current_volumes.contains(&folder);
    if has_storage || !group["once"].is_null() || is_running && !has_it {
        return;
    }
    let mut mounts = group["volumes"].as_array().cloned().unwrap_or_default();
    mounts.push(json!(format!("{}_{service}_data:{folder}", project.name)));
    group["volumes"] = mounts.into();
}

fn data_folder(image: &str) -> Option<&'static str> {
    let name = ImageName::of(image);
    // The tags of pgvector are like `0.8.1-pg17`.
    let version = name.tag.unwrap_or_default().rsplit("pg").next().unwrap_or_default();
    let numbers = version.split(|letter: char| !letter.is_ascii_digit());
    // `alpine3.22` is no version of PostgreSQL.
    let is_old =
        numbers.filter_map(|digits| digits.parse().ok()).take(1).any(|major| (9..POSTGRES_MOVED).contains(&major));
    match name.path.trim_start_matches("library/") {
        "postgres" | "postgis/postgis" | "pgvector/pgvector" if !is_old => Some("/var/lib/postgresql"),
        "postgres" | "postgis/postgis" | "pgvector/pgvector" => Some("/var/lib/postgresql/data"),
        "mysql" | "mariadb" => Some("/var/lib/mysql"),
        "mongo" => Some("/data/db"),
        "rabbitmq" => Some("/var/lib/rabbitmq"),
        "wordpress" | "nextcloud" => Some("/var/www/html"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_of_postgresql_depends_on_its_version() {
        for image in [
            "postgres:17.2-alpine3.21",
            "docker.io/library/postgres:9.6",
            "postgis/postgis:16-3.5",
            "pgvector/pgvector:0.8.1-pg17",
        ] {
            assert_eq!(data_folder(image), Some("/var/lib/postgresql/data"), "{image}");
        }
        for image in ["postgres", "postgres:18", "postgres:alpine3.22"] {
            assert_eq!(data_folder(image), Some("/var/lib/postgresql"), "{image}");
        }
        assert_eq!(data_folder("example/postgres"), None);
    }
}
