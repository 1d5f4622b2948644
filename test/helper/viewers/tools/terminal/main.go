// Command terminal emulates a terminal for viewers.Terminal. It reads JSON
// requests from standard input, and prints the screen when one asks for it.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"

	"github.com/hinshun/vt10x"
)

func main() {
	if err := run(); !errors.Is(err, io.EOF) {
		log.Fatal(err)
	}
}

func run() error {
	vt := vt10x.New()
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r struct {
			Output     []byte
			Cols, Rows int
			Show       bool
		}
		err := in.Decode(&r)
		switch {
		case err != nil:
		case r.Show:
			err = out.Encode(map[string]any{"Text": vt.String(), "CursorVisible": vt.CursorVisible()})
		case r.Cols > 0:
			vt.Resize(r.Cols, r.Rows)
		default:
			_, err = vt.Write(r.Output)
		}
		if err != nil {
			return err
		}
	}
}
