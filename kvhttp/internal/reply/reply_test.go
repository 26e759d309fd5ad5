package reply

import (
	"net/http/httptest"
	"testing"
)

func TestJSONEscapesWhatATerminalObeys(t *testing.T) {
	w := httptest.NewRecorder()
	JSON(w, httptest.NewRequest("GET", "/", nil), 200, "a\u202e\u009bé")
	if got := w.Body.String(); got != `"a\u202e\u009bé"`+"\n" {
		t.Errorf("got %+q", got)
	}
}
