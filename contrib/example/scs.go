package main

import (
	"fmt"
	"net/http"

	"github.com/alexedwards/scs/v2"

	"github.com/hessonite/kv/contrib/kvscs"
)

// withSCS keeps sessions in the cluster, so a request may arrive at any host.
func withSCS(h host) http.Handler {
	sessions := scs.New()
	sessions.Store = kvscs.New(h.Node(), "shop")
	return countVisits(sessions)
}

func countVisits(sessions *scs.SessionManager) http.Handler {
	return sessions.LoadAndSave(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		visits := sessions.GetInt(r.Context(), "visits") + 1
		sessions.Put(r.Context(), "visits", visits)
		fmt.Fprintln(w, "visit", visits)
	}))
}
