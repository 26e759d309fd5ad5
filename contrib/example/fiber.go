package main

import (
	"fmt"
	"net/http"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/gofiber/fiber/v3/middleware/session"

	"github.com/hessonite/kv/contrib/kvfiber"
)

// withFiber counts the visits of a session, at whichever host they arrive.
func withFiber(h host) http.Handler {
	app := fiber.New()
	app.Use(session.New(session.Config{Storage: kvfiber.Sessions(h.Node(), "sessions")}))

	app.Get("/fiber", func(c fiber.Ctx) error {
		s := session.FromContext(c)
		visits, _ := s.Get("visits").(int)
		s.Set("visits", visits+1)
		return c.SendString(fmt.Sprintln("visit", visits+1))
	})
	return adaptor.FiberApp(app) // in place of app.Listen, to share a port with the other examples
}
