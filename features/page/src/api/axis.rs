//! The scale of a chart.

use regrow_logs::rounded;

/// An axis has about so many parts.
const PARTS: u32 = 4;

/// A scale that includes 0, and ends at round numbers.
pub(super) struct Axis {
    step: f64,
    /// The ends, in steps.
    low: i32,
    high: i32,
}

impl Axis {
    pub(super) fn over(figures: impl Iterator<Item = f64>) -> Axis {
        let mut min: f64 = 0.0;
        let mut max: f64 = 0.0;
        for figure in figures {
            min = min.min(figure);
            max = max.max(figure);
        }
        let least_step = max / f64::from(PARTS) - min / f64::from(PARTS);
        if !least_step.is_normal() {
            return Axis { step: 1.0, low: 0, high: 1 };
        }
        let power = 10_f64.powf(least_step.log10().floor());
        let factor = [1.0, 2.0, 5.0].into_iter().find(|factor| factor * power >= least_step).unwrap_or(10.0);
        let step = factor * power;
        Axis { step, low: (min / step).floor() as i32, high: (max / step).ceil() as i32 }
    }

    pub(super) fn ticks(&self) -> impl Iterator<Item = f64> {
        (self.low..=self.high).map(|steps| f64::from(steps) * self.step)
    }

    /// From 0 at its low end to 1 at its high end.
    pub(super) fn share(&self, figure: f64) -> f64 {
        (figure / self.step - f64::from(self.low)) / f64::from(self.high - self.low)
    }
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.2}%", share * 100.0)
}

pub(super) fn short(tick: f64) -> String {
    match [(1e12, "T"), (1e9, "G"), (1e6, "M"), (1e3, "k")].into_iter().find(|(unit, _)| tick.abs() >= *unit) {
        Some((unit, prefix)) => format!("{}{prefix}", rounded(tick / unit)),
        None => rounded(tick),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_includes_zero_and_ends_at_round_numbers() {
        for (figures, expected) in [
            ([0.0, 0.0], "0 1"),
            ([900.0, 1_300.0], "0 500 1k 1.5k"),
            ([-3.0, 4.0], "-4 -2 0 2 4"),
            ([0.01, 0.07], "0 0.02 0.04 0.06 0.08"),
        ] {
            assert_eq!(Vec::from_iter(Axis::over(figures.into_iter()).ticks().map(short)).join(" "), expected);
        }
    }
}
