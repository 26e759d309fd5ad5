package feature

// ReservedWrites lets an operation say that it may use the reserve of a full store.
// An older primary cannot decode the mark.
const ReservedWrites Gate = 7
