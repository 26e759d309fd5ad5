// Package screens has the list screens of a service for contacts: a form with optional filters, a
// search box and a choice of order, above numbered pages with a total.
//
// One tenant has a fifth of all people. Each store has indexes of the tenant and the time of
// creation, the name, the status, the country and the words, and one of the lists' members. None
// has an index of the city or the score, and none keeps counters.
//
// A second set lists the bookings of a hotel, which has half of all. Their IDs are UUIDs, and each
// store has eight indexes of them. Its forms have ranges and alternatives, and use only indexes.
package screens
