package main

func Example() {
	main()
	// Output:
	// -- the primary is gone
	// no such account: true
	// 2 bob team -> gold
	// 1 ann free -> team
}
