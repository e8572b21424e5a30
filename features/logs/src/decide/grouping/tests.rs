use super::*;

fn by_city() -> Grouping {
    Grouping { by: Some("city".to_owned()), stats: Some("n".to_owned()), ..Grouping::default() }
}

fn groups(texts: &[impl AsRef<str>]) -> Aggregates {
    let mut groups = Aggregates::default();
    by_city().apply(texts.iter().map(|text| Line { text: text.as_ref(), ..Line::default() }), None, &mut groups);
    groups
}

#[test]
fn all_spellings_of_a_value_are_one_group() {
    let lines = [r#"{"city":"Z\u00fcrich","n":1}"#, "\x1b[1mcity\x1b[0m=Zürich n=\"2\"", "city=Zürich n=NaN", "text"];
    let table = AggregateTable::of(&groups(&lines), &by_city());
    let rows = table.rows.iter().map(|row| (row.label(&by_city()), row.total.count, row.total.get(Statistic::Mean)));
    assert_eq!(Vec::from_iter(rows), [("Zürich", 3, Some(1.5)), ("(none)", 1, None)]);
}

#[test]
fn percentiles_of_merged_chunks_are_within_one_percent() {
    for scale in [1e-6, 1.0, 1e9] {
        let numbers = Vec::from_iter((-700..300).map(|index: i32| f64::from(index.pow(3)) * scale));
        let lines = Vec::from_iter(numbers.iter().map(|number| format!("n={number}")));
        let mut all = Aggregates::default();
        lines.chunks(77).for_each(|chunk| all.merge(groups(chunk)));
        for (statistic, rank) in [(Statistic::Min, 1), (Statistic::P50, 500), (Statistic::P99, 990)] {
            let found = all.without_value.total.get(statistic).unwrap();
            assert!((found / numbers[rank - 1] - 1.0).abs() < 0.01, "{statistic:?} at {scale}: {found}");
        }
    }
}

#[test]
fn a_million_values_are_cut_and_a_late_frequent_one_is_found() {
    let mut all = Aggregates::default();
    for chunk in 0..50 {
        let mut next = Aggregates::default();
        (0..20_000).for_each(|line| next.add(Some(&format!("{chunk}-{line}")), None, None));
        let of_oslo = if chunk < 40 { 1 } else { 100 };
        (0..of_oslo).for_each(|_| next.add(Some("Oslo"), None, None));
        all.merge(next);
        assert!(all.bytes() <= BYTES_MAX);
    }
    let table = AggregateTable::of(&all, &Grouping { limit: Some(1), ..by_city() });
    let count = table.rows[0].total.count;
    assert!(table.cut_notice().is_some());
    assert!((count..=count + table.undercount_max).contains(&1_040), "{table:?}");
    assert_eq!(count + table.other_lines, 1_001_040);
}

#[test]
fn the_groups_of_a_thread_are_cut_before_any_merge() {
    let all = groups(&Vec::from_iter((0..70_000).map(|city| format!("city={city}"))));
    assert!(all.bytes() <= BYTES_MAX);
    assert_eq!(all.undercount_max, 1);
}

#[test]
fn a_cut_keeps_the_greatest_sum() {
    let by_sum = Grouping { sort: Statistic::Sum, ..by_city() };
    let mut chunk = Aggregates::default();
    by_sum.apply([Line { text: "city=Zug n=999", ..Line::default() }].into_iter(), None, &mut chunk);
    (0..70_000).for_each(|city| chunk.add(Some(&city.to_string()), None, Some(1.0)));
    let mut all = Aggregates::default();
    all.merge(chunk);
    let table = AggregateTable::of(&all, &by_sum);
    assert!(table.cut_notice().is_some());
    assert_eq!(table.rows[0].label(&by_sum), "Zug");
}

#[test]
fn figures_are_rounded_for_people() {
    assert_eq!([0.0, 1200.0, -12.346, 0.001_234, 1e20].map(rounded), ["0", "1200", "-12.35", "0.00123", "1.00e20"]);
}
