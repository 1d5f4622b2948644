package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/ha-install/ha-install/provision/software/download"
)

const maxPages = 500

var nextPage = regexp.MustCompile(`<([^>]+)>[^,]*;\s*rel="?next\b`)

// Tags returns a repository's tags, sorted as text. An empty list is not an error; an empty body is.
func (c *Client) Tags(ctx context.Context, address string) ([]string, error) {
	parsed, err := name.NewRepository(address)
	if err != nil {
		return nil, err
	}
	return read(ctx, c, parsed, func(repo *repository) ([]string, error) { return tagsOf(ctx, repo) })
}

func tagsOf(ctx context.Context, repo *repository) ([]string, error) {
	first := repo.url + "/tags/list"
	var tags []string
	seen := map[string]bool{}
	for url := first; !seen[url] && len(seen) < maxPages; {
		seen[url] = true
		reply, err := repo.get(ctx, url, "application/json")
		if err != nil {
			return nil, err
		}
		var page struct{ Tags []string }
		if err := json.Unmarshal(reply.Body, &page); err != nil {
			return nil, &download.Error{URL: first, Err: fmt.Errorf("the reply is not a list of tags: %w", err)}
		}
		tags = append(tags, page.Tags...)
		link := nextPage.FindStringSubmatch(strings.Join(reply.Header.Values("Link"), ","))
		if link == nil {
			slices.Sort(tags)
			return slices.Compact(tags), nil
		}
		// registry.k8s.io redirects, and the link is relative to the server that answered.
		next, err := reply.URL.Parse(link[1])
		if err != nil {
			return nil, &download.Error{URL: first, Err: errors.New("the link to the next page is invalid")}
		}
		url = next.String()
	}
	return nil, &download.Error{URL: first, Err: errors.New("the list of tags does not end")}
}
