//go:build heavy

package jobs

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/admin"
)

func TestQueuesNameThoseWithHeldSchedules(t *testing.T) {
	text := queuesText([]admin.QueueReport{{Name: "bills", HeldSchedules: 2}, {Name: "mails"}})
	const want = "Schedules of bills that are held, because no running process declares them: 2"
	if !strings.Contains(text, want) || strings.Contains(text, "Schedules of mails") {
		t.Errorf("got %s", text)
	}
}
