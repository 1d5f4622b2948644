package usertext

import (
	"bytes"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"
)

var (
	pemBegin = regexp.MustCompile(`(?m)(?:^["']?|-{5}(?: |\\[rn])*)(\p{Pd}+ ?BEGIN )`)
	pemBlock = regexp.MustCompile(`(?s)\A-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END ([A-Z0-9 ]+)-----`)
)

// PEM returns certificates and keys in a form that both Go and OpenSSL read.
// It repairs indentation, and line breaks that were lost or added. A damaged
// block is an error, unless the file has a whole one too.
//
// A sound file comes back byte for byte, so that copies on hosts stay equal to
// it. So does text without a block: the caller knows what is missing.
func PEM(data []byte) ([]byte, error) {
	var der asn1.RawValue
	if rest, err := asn1.Unmarshal(data, &der); err == nil && len(rest) == 0 && der.Tag == asn1.TagSequence {
		return nil, errors.New("the file is binary (DER or PKCS #12), not PEM; convert it with openssl x509, pkey or pkcs12")
	}
	text, err := Lines(data)
	if err != nil {
		return nil, err
	}
	var blocks []byte
	var damaged error
	original, sound := strings.ReplaceAll(string(data), "\r\n", "\n")+"\n", true
	for _, at := range pemBegin.FindAllSubmatchIndex(text, -1) {
		block, err := pemAt(text, at[2])
		if err != nil {
			damaged = err
			continue
		}
		blocks = append(blocks, block...)
		if sound {
			_, original, sound = strings.Cut("\n"+original, "\n"+string(block))
		}
	}
	switch {
	case blocks == nil && damaged != nil:
		return nil, damaged
	case blocks == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte("LS0tLS1CRUdJTi")): // "-----BEGIN"
		return nil, errors.New("the file is PEM encoded in base64, as in a kubeconfig; decode it with base64 -d")
	case sound:
		return data, nil
	}
	return blocks, nil
}

// pemAt encodes the block that begins at the offset again.
func pemAt(text []byte, at int) ([]byte, error) {
	const again = "copy the file again"
	if !bytes.HasPrefix(text[at:], []byte("-----BEGIN ")) {
		return nil, faultAt(text, at, "BEGIN needs five plain dashes before it", again)
	}
	parts := pemBlock.FindSubmatch(text[at:])
	if parts == nil || !bytes.Equal(parts[1], parts[3]) {
		return nil, faultAt(text, at, "the PEM block has no matching END line: it may be cut off", again)
	}
	kind, body := string(parts[1]), strings.NewReplacer(`\r`, "", `\n`, "").Replace(string(parts[2])) // from a JSON string
	if strings.HasPrefix(kind, "ENCRYPTED") || strings.Contains(body, ",ENCRYPTED") {
		return nil, faultAt(text, at, "the key is encrypted", "decrypt it with openssl pkey")
	}
	if block, _ := pem.Decode(parts[0]); block != nil { // it may have headers
		return pem.EncodeToMemory(block), nil
	}
	content, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	if err != nil {
		return nil, faultAt(text, at, "the PEM block is not base64: characters were lost or added", again)
	}
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), nil
}
