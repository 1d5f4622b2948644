package paging

import (
	"bytes"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// protobufPrefix precedes the runtime.Unknown in which an API server wraps a protobuf answer. All others are JSON.
var protobufPrefix = []byte("k8s\x00")

// metadataField is the number of the ListMeta in every list, and in a Status.
const metadataField = 1

// nextToken returns the token for the page after this one, or "" on the last.
func nextToken(page []byte) (string, error) {
	if bytes.HasPrefix(page, protobufPrefix) {
		list, err := splitProtobuf(page)
		return list.metadata.Continue, err
	}
	if !bytes.Contains(page, []byte(`"continue"`)) { // most lists have one page, and need not be parsed twice
		return "", nil
	}
	var list struct {
		Metadata metav1.ListMeta `json:"metadata"`
	}
	err := json.Unmarshal(page, &list)
	return list.Metadata.Continue, err
}

// offeredToken returns the token in the Status that refuses an expired one, or "".
func offeredToken(status []byte) string {
	token, err := nextToken(status)
	if err != nil { // it is not from an API server
		return ""
	}
	return token
}

// join returns the last page with the items of all pages.
func join(pages [][]byte) ([]byte, error) {
	if bytes.HasPrefix(pages[0], protobufPrefix) {
		return joinProtobuf(pages)
	}
	var list map[string]json.RawMessage
	var items []json.RawMessage
	for _, page := range pages {
		var own struct {
			Items []json.RawMessage `json:"items"`
		}
		if err := json.Unmarshal(page, &own); err != nil {
			return nil, err
		}
		items = append(items, own.Items...)
	}
	err := json.Unmarshal(pages[len(pages)-1], &list)
	if err != nil || len(items) == 0 {
		return pages[len(pages)-1], err
	}
	if list["items"], err = json.Marshal(items); err != nil {
		return nil, err
	}
	return json.Marshal(list)
}

// protobufList is a page whose items stay encoded, because their type is not known here.
type protobufList struct {
	envelope runtime.Unknown
	metadata metav1.ListMeta
	items    []byte // a sequence of fields, so the items of two pages can be concatenated
}

func splitProtobuf(page []byte) (list protobufList, err error) {
	if err := list.envelope.Unmarshal(bytes.TrimPrefix(page, protobufPrefix)); err != nil {
		return list, err
	}
	for rest := list.envelope.Raw; len(rest) > 0; {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 {
			return list, protowire.ParseError(length)
		}
		field := rest[:length]
		rest = rest[length:]
		if number != metadataField {
			list.items = append(list.items, field...)
			continue
		}
		value, _ := protowire.ConsumeBytes(field[protowire.SizeTag(number):]) // ConsumeField has checked its length
		if err := list.metadata.Unmarshal(value); err != nil {
			return list, err
		}
	}
	return list, nil
}

func joinProtobuf(pages [][]byte) ([]byte, error) {
	var earlier []byte
	var last protobufList
	for _, page := range pages {
		earlier = append(earlier, last.items...)
		var err error
		if last, err = splitProtobuf(page); err != nil {
			return nil, err
		}
	}
	last.envelope.Raw = append(earlier, last.envelope.Raw...) // protobuf allows fields in any order
	encoded, err := last.envelope.Marshal()
	return slices.Concat(protobufPrefix, encoded), err
}
