package feature

// FlowControl lets a node wait until the primary has received its earlier requests, and cancel one.
// An older primary sends no receipts, and would end the stream at a cancellation.
const FlowControl Gate = 8
