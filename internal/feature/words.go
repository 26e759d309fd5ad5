package feature

// WordRules lets a search of a table have an index by the rules of package wordsplit. v0.7 would
// only mark that index, and answer from the old one.
const WordRules Gate = 10
