package main

import "github.com/hessonite/kv/internal/kvctl"

func main() { kvctl.Main(nil) }
