// Command lookup NAME FILE RATE resolves a name RATE times a second with Go's resolver.
// It appends a line for each lookup: Unix time, milliseconds, and "ok" or the error.
package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"time"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: lookup NAME FILE RATE")
	}
	out, err := os.OpenFile(os.Args[2], os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	rate, err := strconv.Atoi(os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	for range time.Tick(time.Second / time.Duration(rate)) {
		began, result := time.Now(), "ok"
		if _, err := net.LookupHost(os.Args[1]); err != nil {
			result = err.Error()
		}
		fmt.Fprintln(out, time.Now().Unix(), time.Since(began).Milliseconds(), result)
	}
}
