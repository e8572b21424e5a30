//! The refusal of a plan whose risks for data need a confirmation.

use crate::data_risk::DataRisk;
use crate::difference::Difference;

/// Risks that a refusal names.
const NAMED_MAX: usize = 5;

/// A change would start an instance without its current data. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unconfirmed(Vec<DataRisk>);

impl Unconfirmed {
    /// Refuses a plan that needs a confirmation.
    pub fn check(differences: &[Difference]) -> Result<(), Unconfirmed> {
        let all = differences.iter().flat_map(|difference| &difference.data_risks);
        let risks: Vec<DataRisk> = all.filter(|risk| risk.needs_confirmation()).cloned().collect();
        if risks.is_empty() { Ok(()) } else { Err(Unconfirmed(risks)) }
    }

    /// It follows "it would".
    pub fn effect(&self) -> &'static str {
        if self.leaves_data_behind() { "orphan data" } else { "put data at risk" }
    }

    /// The ways to avoid or to confirm these risks.
    pub fn advice(&self) -> &'static str {
        if self.leaves_data_behind() {
            "to keep the data, name the same path or volume again; to go on without it, add --orphan-data"
        } else {
            "to accept that, add --orphan-data"
        }
    }

    fn leaves_data_behind(&self) -> bool {
        self.0.iter().any(|risk| !matches!(risk, DataRisk::New { .. }))
    }
}

/// Each risk on an indented line of its own, after a line break.
impl std::fmt::Display for Unconfirmed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for risk in self.0.iter().take(NAMED_MAX) {
            write!(f, "\n  {risk}")?;
        }
        if self.0.len() > NAMED_MAX {
            write!(f, "\n  and {} more", self.0.len() - NAMED_MAX)?;
        }
        Ok(())
    }
}
