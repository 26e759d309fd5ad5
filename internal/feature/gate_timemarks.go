package feature

// TimeMarks lets a primary tell a replica that syncs how old the tombstones are that it gets.
// An older replica cannot decode such an answer.
const TimeMarks Gate = 8
