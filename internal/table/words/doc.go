// Package words splits a text into the words by which a search finds it.
//
// Words are keys of stored records, so these rules must never change, not even to mend a fault.
// Other rules need another index. They take nothing from package unicode or golang.org/x/text,
// whose tables follow the version of Go, and all from table.txt, which was generated once.
//
//   - A word is a run of letters, digits and marks of one script. Digits count as Latin.
//   - Symbols, punctuation and spaces end a word, also those that stand for letters, such as ™.
//   - Invisible characters, such as a soft hyphen, are left out, and end no word.
//   - Capitals, ligatures and letters of another width or font become plain small letters. So does
//     each Latin letter that has a plain spelling, such as ł and æ. All digits become 0 to 9.
//   - Latin, Greek, Cyrillic, Hebrew, Arabic and Syriac lose their marks. In other scripts, marks
//     are parts of letters. They stay, in Unicode's composed form.
//   - The characters that Unicode adds after version 17 are letters of one further script.
//   - The first 40 characters of a word count.
//
// The table derives from the Unicode Character Database 17.0.0, © Unicode, Inc., under the licence
// in LICENSE.unicode.
package words
