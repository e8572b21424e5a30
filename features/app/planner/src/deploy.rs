//! An app together with the rules of its releases. The other files of this module add the methods.

use crate::AppError;
use regrow_model::app::App;
use regrow_model::{Name, View};
use std::ops::Deref;

/// The deploys of one app. Planners of other objects need only the [`App`].
#[derive(Clone, Copy)]
pub struct Deploy<'a>(pub App<'a>);

impl<'a> Deploy<'a> {
    /// Errors: `NotFound`.
    pub fn of(view: &'a View, name: &Name) -> Result<Deploy<'a>, AppError> {
        App::of(view, name).map(Deploy).ok_or_else(|| AppError::NotFound(name.clone()))
    }

    /// Those of all apps.
    pub fn all(view: &'a View) -> impl Iterator<Item = Deploy<'a>> {
        App::all(view).map(Deploy)
    }
}

impl<'a> Deref for Deploy<'a> {
    type Target = App<'a>;

    fn deref(&self) -> &App<'a> {
        &self.0
    }
}
