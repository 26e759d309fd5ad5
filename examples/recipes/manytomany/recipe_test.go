package main

func Example() {
	main()
	// Output:
	// ann: [{ann art} {ann law}] law: [{ann law} {bob law}]
	// ann, after the course has gone: [{ann art}]
	// bob is refused: true
}
