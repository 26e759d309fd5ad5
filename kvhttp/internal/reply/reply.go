package reply

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/hessonite/kv/internal/names"
)

// JSON answers with v as indented JSON. It escapes the characters that a terminal would obey.
func JSON(w http.ResponseWriter, r *http.Request, code int, v any) {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	Send(w, r, code, "application/json; charset=utf-8", append(names.EscapeJSON(b), '\n'))
}

// Send answers with a body of the given content type. For HEAD it sends only the headers.
func Send(w http.ResponseWriter, r *http.Request, code int, kind string, body []byte) {
	w.Header().Set("Content-Type", kind)
	w.Header().Set("Content-Length", strconv.Itoa(len(body))) // HEAD needs it too
	w.WriteHeader(code)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client may be gone
	}
}
