package main

import (
	"net/http"
	"testing"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/gofiber/fiber/v3/middleware/session"

	"github.com/hessonite/kv/contrib/kvfiber"
)

// withLogin has a route /slow, which calls meanwhile after it has read the session.
func withLogin(storage fiber.Storage, meanwhile func()) http.Handler {
	app := fiber.New()
	app.Use(session.New(session.Config{Storage: storage}))
	app.Get("/login", func(c fiber.Ctx) error {
		session.FromContext(c).Set("user", "ann")
		return nil
	})
	app.Get("/logout", func(c fiber.Ctx) error { return session.FromContext(c).Destroy() })
	app.Get("/slow", func(fiber.Ctx) error {
		meanwhile()
		return nil
	})
	app.Get("/user", func(c fiber.Ctx) error {
		user, _ := session.FromContext(c).Get("user").(string)
		return c.SendString(user)
	})
	return adaptor.FiberApp(app)
}

func TestARequestUnderWayDoesNotUndoALogoutInFiber(t *testing.T) {
	onSplit(t, func(t *testing.T, c *split) {
		b := newBrowser()
		other := withLogin(kvfiber.Sessions(c.Node(4), "sessions"), nil)
		app := withLogin(kvfiber.Sessions(c.Node(1), "sessions"), func() { b.get(other, "/logout") })
		b.get(withLogin(kvfiber.New(c.Node(1), "sessions"), nil), "/login")
		_, user := b.get(app, "/user")
		equal(t, "the user of a session from before the change to Sessions", user, "ann")

		b.get(app, "/slow") // its answer gives the browser the old cookie again
		_, user = b.get(app, "/user")
		equal(t, "the user after the logout", user, "")

		b.get(app, "/login")
		_, user = b.get(app, "/user")
		equal(t, "the user after a new login", user, "ann")
	})
}
