package storage

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
)

const day = 24 * time.Hour

// The log gets one record in each hour.
func TestTombstonesGoWithinTheLastDayOfTheirAge(t *testing.T) {
	var marks TimeMarks
	for hour := range cluster.LSN(100 * 24) {
		var expired cluster.LSN
		marks, expired = marks.Advance(hour, time.Unix(1e9+3600*int64(hour), 0), 30*day)
		if hour > 30*24 && expired < hour-30*24 || expired > 0 && expired > hour-29*24 {
			t.Fatalf("in hour %d, got %d as too old", hour, expired)
		}
		if len(marks) > marksPerAge+2 {
			t.Fatalf("got %d marks", len(marks))
		}
	}
}

func TestTimeMarksFollowAClockAndALogThatGoBack(t *testing.T) {
	start := time.Unix(1e9, 0)
	marks, _ := TimeMarks{}.Advance(1000, start.Add(999*day), 30*day)
	marks, _ = marks.Advance(1000, start, 30*day)
	marks, _ = marks.Advance(2000, start.Add(day), 30*day)
	marks, _ = marks.Advance(5, start.Add(2*day), 30*day)
	if _, expired := marks.Advance(900, start.Add(30*day), 30*day); expired != 5 {
		t.Errorf("got %d as too old, want 5: %v", expired, marks)
	}
}

func TestTimeMarksStayFewWhenTheAgeGrows(t *testing.T) {
	var marks TimeMarks
	now := time.Unix(1e9, 0)
	for age := time.Hour; age < 1000*day; age *= 4 {
		for range 20 {
			now = now.Add(age / marksPerAge)
			if marks, _ = marks.Advance(1, now, age); len(marks) > MaxTimeMarks {
				t.Fatalf("got %d marks", len(marks))
			}
		}
	}
}
