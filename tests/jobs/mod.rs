//! The job server, its workers, and Ansible.

mod ansible;
mod bounds;
mod guide;
mod kills;
mod runs;
mod store_move;
