package feature

// LocalReads lets a transaction read the copy on its own host, and the primary adopt those reads.
// An older primary knows none of these messages, and an older replica refuses the flag by which a
// primary says that it serves all its slots.
const LocalReads Gate = 8
