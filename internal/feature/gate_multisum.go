package feature

// MultiSums lets a table have a sum that counts a record under several keys. An older program
// would not subtract such a record, so it refuses the table, and could no longer write to it.
const MultiSums Gate = 8
