// Package textfile turns the bytes of a file that a person has saved into text.
//
// A byte-order mark selects UTF-8 or UTF-16, which `>` of PowerShell writes, and is dropped. Bytes
// without a mark pass unchanged. Nothing is guessed.
package textfile
