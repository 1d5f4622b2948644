// Command lookup NAME FILE resolves a name 20 times a second with Go's resolver.
// It appends a line for each lookup: Unix time, milliseconds, and "ok" or the error.
package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"time"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: lookup NAME FILE")
	}
	out, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	for range time.Tick(50 * time.Millisecond) {
		began, result := time.Now(), "ok"
		if _, err := net.LookupHost(os.Args[1]); err != nil {
			result = err.Error()
		}
		fmt.Fprintln(out, time.Now().Unix(), time.Since(began).Milliseconds(), result)
	}
}
