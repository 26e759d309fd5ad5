package node

import "github.com/hessonite/kv/internal/node/request"

// The options of package kv fill these in. They are declared here because the result of
// kv.LocalOnly names them in its unexported methods, and apidiff compares those too.
type (
	ReadOptions request.ReadOptions
	ScanOptions request.ScanOptions
)
