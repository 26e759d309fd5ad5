// Package shop is a copy of the store of examples/shop, for TestShopGrows. An import would bring
// the dependencies of all examples into this module. TestShopIsTheExample compares the two.
package shop

//go:generate sh -c "sed 1s/main/shop/ ../../../../examples/shop/model.go >model.go"
//go:generate sh -c "sed 1s/main/shop/ ../../../../examples/shop/store.go >store.go"
