package usertext

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
)

// ReadFile reads a file within KeyLimit, through Decode, Lines or PEM. Every error names the file.
func ReadFile(name string, decode func([]byte) ([]byte, error)) ([]byte, error) {
	data, err := KeyLimit.ReadFile(name)
	if err = cmp.Or(err, RefuseSOPS(name, data)); err != nil {
		return nil, err
	}
	if data, err = decode(data); err == nil {
		err = ciphertextIn(data)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// ReadSecret returns the first line of a file. Spaces around it count.
func ReadSecret(name string) (string, error) {
	line, err := ReadFile(name, func(data []byte) ([]byte, error) {
		line, err := FirstLine(data)
		if err == nil && line == "" {
			err = errors.New("the first line is empty")
		}
		return []byte(line), err
	})
	return string(line), err
}

// CheckScript reports a script whose "#!" line the kernel would misread. The
// kernel itself says only "no such file" or "exec format error".
func CheckScript(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return nil // a program may be executable and not readable
	}
	defer f.Close()
	start, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil {
		return err
	}
	if err := RefuseUnmarked(start); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	line, _, _ := bytes.Cut(start, []byte("\n"))
	switch text, _ := Decode(start); {
	case !bytes.HasPrefix(text, []byte("#!")):
	case !bytes.HasPrefix(line, []byte("#!")):
		return fmt.Errorf("%s has a byte order mark or is UTF-16; save it as plain UTF-8", name)
	case bytes.Contains(line, []byte("\r")):
		return fmt.Errorf("%s has Windows line ends; save it with Unix line ends (LF)", name)
	}
	return nil
}
