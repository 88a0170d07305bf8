//! Small charts as SVG. Their colours come from the style sheet.

use maud::{Html, html};

/// Draws a line through the values, the oldest first. Missing values leave a gap. A dashed line
/// marks the target.
pub(super) fn line(title: &str, values: &[Option<u64>], target: u64) -> Html {
    let (width, most) = (values.len().max(1), values.iter().flatten().fold(target.max(1), |a, b| a.max(*b)));
    let height = |value: u64| format!("{:.1}", 100.0 - 100.0 * value as f64 / most as f64);
    let at = |(x, value): (usize, u64)| format!("{x},{}", height(value));
    let known: Vec<(usize, Option<u64>)> = values.iter().copied().enumerate().collect();
    let runs = known.split(|(_, value)| value.is_none()).filter(|run| !run.is_empty());
    let runs = runs.map(|run| {
        let mut points: Vec<String> = run.iter().filter_map(|(x, value)| Some(at((*x, (*value)?)))).collect();
        // A line of one point would be invisible.
        if let ([point], [(x, Some(value))]) = (&points[..], run) {
            points = vec![point.clone(), at((x + 1, *value))];
        }
        points.join(" ")
    });
    html! {
        svg.chart viewBox=(format!("0 -4 {width} 108")) preserveAspectRatio="none" role="img" aria-label=(title) {
            line x1="0" y1=(height(target)) x2=(width) y2=(height(target)) {}
            @for points in runs { polyline points=(points) {} }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_ends_a_line_and_a_single_value_still_shows() {
        let chart = line("t", &[Some(0), Some(5), None, Some(10)], 10).into_string();
        assert!(chart.contains(r#"points="0,100.0 1,50.0""#), "{chart}");
        assert!(chart.contains(r#"points="3,0.0 4,0.0""#), "{chart}");
        assert_eq!(line("t", &[], 0).into_string().matches("polyline").count(), 0);
    }
}
