//! card-numbers - refuses messages that have the number of a payment card.
#![deny(unsafe_code)]

#[allow(unsafe_code)]
mod meerkat;

use meerkat::{Message, Plugin, Verdict};

struct CardNumbers;

impl Plugin for CardNumbers {
    const NAME: &'static str = "card-numbers";
    const VERSION: &'static str = "1.0";
    const SUMMARY: &'static str = "Refuses messages that have the number of a payment card.";
    const LICENSE: &'static str = "BSD-2-Clause";
    const SETTINGS: &'static [(&'static str, &'static str, &'static str)] = &[
        ("text", "Please do not send card numbers in this chat.", "What the sender is told."),
        ("report_url", "", "A web service that gets the sender's address."),
    ];

    fn on_message(message: &Message) -> Verdict {
        if !has_card_number(&message.body()) {
            return Verdict::Pass;
        }
        let url = message.setting("report_url");
        if !url.is_empty() {
            message.post(&url, &message.sender());
        }
        Verdict::Refuse(message.setting("text"))
    }
}

/// Looks at each run of digits, which spaces or hyphens may divide.
fn has_card_number(text: &str) -> bool {
    text.split(|c: char| !(c.is_ascii_digit() || c == ' ' || c == '-')).any(|run| {
        let digits: Vec<u32> = run.chars().filter_map(|c| c.to_digit(10)).collect();
        (13..=19).contains(&digits.len()) && has_luhn_check_digit(&digits)
    })
}

fn has_luhn_check_digit(digits: &[u32]) -> bool {
    let weighted = digits.iter().rev().zip([1, 2].iter().cycle()).map(|(digit, weight)| digit * weight);
    weighted.map(|n| n / 10 + n % 10).sum::<u32>() % 10 == 0
}
