// Peers is a member of the benchmark's service that embeds etcd or NATS, or uses PostgreSQL. The
// benchmark builds and starts it. It is a module of its own, because it takes minutes to compile.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/hessonite/kv/internal/bench/member"
)

func main() {
	if err := member.Serve(os.Stdin, os.Stdout, open); err != nil {
		log.Fatal(err)
	}
}

func open(ctx context.Context, c member.Config) (member.Store, error) {
	switch c.Store {
	case "etcd":
		return openEtcd(ctx, c)
	case "nats":
		return openNATS(ctx, c)
	case "postgres":
		return openPostgres(ctx, c)
	}
	return nil, fmt.Errorf("no store is named %q", c.Store)
}
