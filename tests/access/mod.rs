//! Credentials and permissions: keys, tokens, and the users of the agent's machine.

mod keys;
mod local_users;
mod tokens;
