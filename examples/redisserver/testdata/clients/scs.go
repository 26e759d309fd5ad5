// Scs drives the session manager scs with its store for Redis. Arguments: single, host, port.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"

	"github.com/alexedwards/scs/redisstore"
	"github.com/alexedwards/scs/v2"
	"github.com/gomodule/redigo/redis"
)

func main() {
	sessions := scs.New()
	sessions.Store = redisstore.New(&redis.Pool{Dial: func() (redis.Conn, error) {
		return redis.Dial("tcp", net.JoinHostPort(os.Args[2], os.Args[3]))
	}})
	load := func(token, user string) context.Context {
		ctx, err := sessions.Load(context.Background(), token)
		check(err)
		if got := sessions.GetString(ctx, "user"); got != user {
			log.Fatalf("the user is %q, want %q", got, user)
		}
		return ctx
	}
	ctx := load("", "")
	sessions.Put(ctx, "user", "ada")
	token, _, err := sessions.Commit(ctx)
	check(err)
	load(token, "ada")
	check(sessions.Iterate(context.Background(), sessions.Destroy))
	load(token, "")
	fmt.Println("ok")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
