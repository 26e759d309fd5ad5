package member

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/bench/screens"
)

// ListScreen reads the screen Order.Screen. It needs Config.Screens, and a screens.Store, or with
// Config.Bookings a screens.BookingStore.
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
	if c.Bookings {
		return c.listBookings(ctx, &c.pages[screen])
	}
	s := &c.checked[screen]
	got, err := c.store.(screens.Store).ListScreen(ctx, s.form)
	if err == nil && !got.Shows(s.want) {
		err = fmt.Errorf("%+v shows the wrong rows, or a total of %d in place of %d",
			s.form, got.Total, s.want.Total)
	}
	return err
}

// checkedPage is checkedScreen for bookings.
type checkedPage struct {
	form screens.BookingForm
	want screens.BookingPage
}

// loadBookings is loadScreens for bookings.
func (s *service) loadBookings() (Report, error) {
	began, all := time.Now(), screens.NewBookings(s.Entries)
	for _, screen := range screens.BookingScreens() {
		s.pages = append(s.pages, checkedPage{screen.Form, screen.Form.Page(all)})
	}
	var err error
	if s.store.Leads() {
		err = s.store.(screens.BookingStore).LoadBookings(context.Background(), all)
	}
	return Report{Took: time.Since(began)}, err
}

func (c *client) listBookings(ctx context.Context, p *checkedPage) error {
	got, err := c.store.(screens.BookingStore).ListBookings(ctx, p.form)
	if err != nil {
		return err
	}
	if !got.Shows(p.want) {
		return fmt.Errorf("%+v shows the wrong rows, or a total of %d in place of %d",
			p.form, got.Total, p.want.Total)
	}
	return nil
}
