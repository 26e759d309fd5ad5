package feature

// ExactBackups lets an incremental backup leave out the deletions of keys that the backup before it
// does not have. An older release refuses such a file.
const ExactBackups Gate = 7
