package member

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/bench/screens"
)

// ListScreen reads the screen Order.Screen. It needs Config.Screens, and a screens.Store.
const ListScreen Kind = "list screen"

// checkedScreen is a form with what it must show.
type checkedScreen struct {
	form screens.Form
	want screens.Result
}

// loadScreens lets the host that leads load all rows. Each host works out the results.
func (s *service) loadScreens() (Report, error) {
	began, data := time.Now(), screens.NewData(s.Entries)
	for _, screen := range screens.All() {
		s.checked = append(s.checked, checkedScreen{screen.Form, data.List(screen.Form)})
	}
	var err error
	if s.store.Leads() {
		err = s.store.(screens.Store).LoadScreens(context.Background(), data)
	}
	return Report{Took: time.Since(began)}, err
}

// listScreen fails if the result is wrong, so that the call does not count.
func (c *client) listScreen(ctx context.Context, screen int) error {
	s := &c.checked[screen]
	got, err := c.store.(screens.Store).ListScreen(ctx, s.form)
	if err == nil && !got.Shows(s.want) {
		err = fmt.Errorf("%+v shows the wrong rows, or a total of %d in place of %d",
			s.form, got.Total, s.want.Total)
	}
	return err
}
