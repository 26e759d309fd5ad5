// Package sheet writes CSV for spreadsheets. A spreadsheet runs a text that looks like a formula,
// and converts one that looks like a number or a date, also within quotes. So such a text gets an
// apostrophe in front. For programs it writes an exact form, which changes no text.
//
// [Inspect] reads CSV as people and spreadsheets save it.
package sheet
