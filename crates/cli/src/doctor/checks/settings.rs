//! The check `settings`: the nodes agree on each setting that they mark as shared.

use std::collections::BTreeMap;

use super::{Check, Finding, Level, Survey, list};

pub(super) fn run(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::of_reports("settings", survey);
    let earlier = survey.reported().filter(|(_, report)| report.reply.settings.is_empty());
    let earlier = list(earlier.map(|(node, _)| node));
    if !earlier.is_empty() {
        let detail = format!("not checked on node {earlier}");
        check.add(Level::Warning, None, detail, "upgrade the node");
    }
    let mut holders = BTreeMap::<&str, BTreeMap<&str, Vec<u32>>>::new();
    for (node, report) in survey.reported() {
        for setting in report.reply.settings.iter().filter(|setting| setting.is_shared) {
            holders.entry(&setting.name).or_default().entry(&setting.value).or_default().push(node);
        }
    }
    for (name, values) in &holders {
        let mut values: Vec<_> = values.iter().collect();
        values.sort_by_key(|(_, nodes)| (usize::MAX - nodes.len(), nodes.first().copied()));
        let Some(((usual, most), others)) = values.split_first() else { continue };
        for (value, nodes) in others {
            for &node in *nodes {
                let detail = format!("`{name}` is {value}, but {usual} on node {}", list(*most));
                let action = "give the nodes the same value, and restart those that change";
                check.add(Level::Warning, Some(node), detail, action);
            }
        }
    }
    check.or_pass(format!("the nodes agree on {} shared settings", holders.len()))
}
