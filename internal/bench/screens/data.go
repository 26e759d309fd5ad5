package screens

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Tenant is the account whose screens are read.
const Tenant = "acme"

// Person is a row of a screen.
type Person struct {
	Account               string
	ID                    int64
	Email, Name, Company  string
	Country, City, Status string
	Score                 int64
	Created, Updated      time.Time
}

// Member says that a person is on one of the tenant's four lists.
type Member struct {
	Account      string
	Person, List int64
}

// Data is what a store holds.
type Data struct {
	People  []Person
	Members []Member
}

// NewData returns so many people, always the same.
func NewData(people int) (d Data) {
	r := rand.New(rand.NewPCG(1, 2))
	syllables := strings.Fields(
		"an ber cle do el fi gus han il jo kar lu mar ni ol pe qui ro sa tim ul ve wil xa yo")
	word := func(length int) (w string) {
		for range length {
			w += syllables[r.IntN(len(syllables))]
		}
		return strings.ToUpper(w[:1]) + w[1:]
	}
	start := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range int64(people) {
		at := start.Add(time.Duration(i) * time.Minute)
		p := Person{Account: fmt.Sprint("other", i%50), ID: i, Name: word(2) + " " + word(3),
			Company: []string{"GmbH", "Ltd"}[r.IntN(2)], Country: fmt.Sprint("c", r.IntN(10)),
			City: fmt.Sprint("city", r.IntN(20)), Status: "active", Score: r.Int64N(1000),
			Created: at, Updated: at}
		p.Email = strings.ToLower(strings.ReplaceAll(p.Name, " ", ".")) + "@example.com"
		if r.IntN(10) == 0 {
			p.Status = "paused"
		}
		if i%5 == 0 {
			p.Account = Tenant
			d.Members = append(d.Members, Member{Tenant, i, 1 + r.Int64N(4)})
		}
		d.People = append(d.People, p)
	}
	return d
}
