//! The everyday commands on one app. Each is one transaction, and touches no other app.

use super::deploy::Deploy;
use super::edit::Edit;
use super::{history, sizes, variables};
use crate::AppError;
use regrow_model::app::{App, CommitInfo, Source};
use regrow_model::event::EventKind;
use regrow_model::limits::COMMITS_QUEUED_MAX;
use regrow_model::secret::SealedValue;
use regrow_model::{CauseId, Kind, Name, Recorded, Ref, Time, View};
use regrow_scheduler::{data, resize, secret};
use std::collections::BTreeMap;

/// Groups are named as in the app's spec, or in full.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Queue an amendment, and store the new secrets that it names.
    Amend(CommitInfo, BTreeMap<Name, SealedValue>),
    /// Set the sizes of groups.
    Scale(BTreeMap<Name, u32>),
    /// Replace the instances of these groups. Empty: of all but the databases.
    Restart(Vec<Name>),
    /// Give the app and its copies another name.
    Rename(Name),
}

impl Operation {
    /// The transaction that carries it out.
    pub fn work_out(&self, view: &View, name: &Name, cause: &CauseId, now: Time) -> Result<Recorded, AppError> {
        let deploy = Deploy::of(view, name)?;
        let mut edit = Edit::new(deploy, cause.clone(), now);
        match self {
            Operation::Amend(info, values) => {
                edit.add(secret::variables::store(view, name, values, now)?);
                amend(&mut edit, info)?;
            }
            Operation::Scale(sizes) => scale(&mut edit, sizes)?,
            Operation::Restart(groups) => restart(&mut edit, groups)?,
            Operation::Rename(new) => rename(&mut edit, new)?,
        }
        Ok(edit.finish())
    }
}

/// `regrow group scale`, which an app keeps like `regrow scale`.
pub fn scale_group(view: &View, group: &Name, size: u32, cause: &CauseId, now: Time) -> Result<Recorded, AppError> {
    let recorded = resize::scale(view, group, size, cause)?;
    let app = App::owning(view, &Ref::new(Kind::Group, group));
    let Some(app) = app else { return Ok(recorded) };
    Deploy(app).check_size_splits_nothing(group, size)?;
    let mut edit = Edit::new(Deploy(app), cause.clone(), now);
    edit.add(recorded);
    edit.state.sizes.insert(group.clone(), size);
    Ok(edit.finish())
}

fn amend(edit: &mut Edit<'_>, info: &CommitInfo) -> Result<(), AppError> {
    let deploy = edit.deploy;
    if let Some(why) = &deploy.state.paused {
        return Err(AppError::Paused { deploy: deploy.name.clone(), why: why.clone() });
    }
    edit.event(EventKind::DeployAsked, &format!("{} was requested", info.subject));
    // The same change again asks for another try.
    edit.state.failed = None;
    if deploy.state.current.is_none() {
        if deploy.state.commits.iter().any(|commit| commit.verdict.is_pending()) {
            return Err(AppError::FirstRelease(deploy.shown_name().clone()));
        }
        edit.state.first_settings = Some(deploy.inputs(info.amendment())?.settings);
        return Ok(());
    }
    if history::queued(deploy.state).count() >= COMMITS_QUEUED_MAX {
        return Err(AppError::QueueFull(deploy.shown_name().clone()));
    }
    if deploy.wanted.source == Source::Upload {
        edit.state.head = Some(info.id.clone());
    }
    history::queue(edit, info);
    Ok(())
}

fn scale(edit: &mut Edit<'_>, asked: &BTreeMap<Name, u32>) -> Result<(), AppError> {
    let deploy = edit.deploy;
    let by_group = asked.iter().map(|(name, size)| Ok((own_group(deploy, name)?, *size)));
    for (group, size) in by_group.collect::<Result<BTreeMap<_, _>, AppError>>()? {
        let splits_data =
            deploy.view.groups.get(group).is_some_and(|wanted| wanted.spec.has_data() && wanted.spec.size != size);
        if splits_data && size > 0 && sizes::released_size(deploy.applied(), group) != Some(size) {
            return Err(AppError::ScalesData(group.clone()));
        }
        edit.add(resize::scale(deploy.view, group, size, &edit.cause)?);
        edit.state.sizes.insert(group.clone(), size);
    }
    Ok(())
}

fn restart(edit: &mut Edit<'_>, asked: &[Name]) -> Result<(), AppError> {
    let deploy = edit.deploy;
    let named = asked.iter().map(|name| own_group(deploy, name)).collect::<Result<Vec<_>, _>>()?;
    let databases = variables::databases(deploy.applied());
    for (group, _) in deploy.applied().groups() {
        let is_meant = if named.is_empty() { !databases.contains(group) } else { named.contains(&group) };
        if is_meant {
            edit.add(resize::replace(deploy.view, group, None, &edit.cause)?);
        }
    }
    Ok(())
}

fn rename(edit: &mut Edit<'_>, new: &Name) -> Result<(), AppError> {
    let deploy = edit.deploy;
    if deploy.wanted.source == Source::Git {
        return Err(AppError::FromGit(deploy.name.clone()));
    }
    if deploy.wanted.copy().is_some() {
        return Err(AppError::RenamesCopy(deploy.shown_name().clone()));
    }
    set_name(edit, new)?;
    for other in Deploy::all(deploy.view).filter(|other| other.wanted.source == Source::Upload) {
        let Some(copy) = other.wanted.copy() else { continue };
        if other.shown_name().as_str() == format!("{copy}-{}", deploy.shown_name()) {
            let name = Name::new(&format!("{copy}-{new}")).map_err(|_| AppError::LongName(copy.clone()))?;
            let mut of_copy = Edit::new(other, edit.cause.clone(), edit.now);
            set_name(&mut of_copy, &name)?;
            edit.add(of_copy.finish());
        }
    }
    Ok(())
}

fn set_name(edit: &mut Edit<'_>, new: &Name) -> Result<(), AppError> {
    let App { view, name, .. } = *edit.deploy;
    let holder =
        App::named(view, new).map(|app| app.name).or(data::removed_app(view, new).map(|removed| &removed.name));
    if holder.is_some_and(|holder| holder != name) {
        return Err(AppError::NameTaken(new.clone()));
    }
    edit.state.renamed = Some(new.clone()).filter(|new| new != name);
    edit.event(EventKind::Applied, &format!("renamed from {} to {new}", edit.deploy.shown_name()));
    Ok(())
}

fn own_group<'a>(deploy: Deploy<'a>, name: &Name) -> Result<&'a Name, AppError> {
    let groups = || deploy.applied().groups().map(|(group, _)| group);
    deploy.prefix().find(groups(), name.as_str()).ok_or_else(|| AppError::NoGroup {
        app: deploy.shown_name().clone(),
        name: name.clone(),
        known: groups().map(|group| deploy.prefix().short(group).to_owned()).collect(),
    })
}
