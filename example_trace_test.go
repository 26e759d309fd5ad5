package kv_test

import (
	"context"
	"log"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
)

// The hook adds up the records that the queries of each HTTP request have read.
func ExampleTableRead() {
	var options kvhost.Options
	mux := http.NewServeMux()
	type recordsKey struct{}
	options.Node.Trace = func(ctx context.Context, c kv.Call) {
		if total, ok := ctx.Value(recordsKey{}).(*atomic.Int64); ok {
			for _, read := range c.Reads {
				total.Add(int64(read.Records))
			}
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var total atomic.Int64
		mux.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), recordsKey{}, &total)))
		slog.Info("request", "records", total.Load())
	})}
	log.Fatal(server.ListenAndServe())
}
