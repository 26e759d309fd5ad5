package adminapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/hessonite/kv/kvhttp/internal/census"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
)

func (a *Handler) serveTables(w http.ResponseWriter, r *http.Request) error {
	var names []string
	body, err := io.ReadAll(io.LimitReader(&backupStream{w: w, body: r.Body}, 1<<20))
	if err == nil {
		err = json.Unmarshal(body, &names)
	}
	if err != nil {
		return fmt.Errorf("this release cannot read the request: %v", err)
	}
	ctx, cancel := diagnose.WithTimeout(r.Context(), a.node, writeTimeout)
	defer cancel()
	all, err := census.Tables(ctx, a.node, census.Thorough(), names)
	if err != nil {
		return classifyRequest(err)
	}
	respond(w, r, http.StatusOK, all)
	return nil
}
