package kubeload

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"zebu/internal/sys/sleep"
)

const (
	definitionsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	objectsPath     = "/apis/example.com/v1/items"
)

const definition = `{"metadata": {"name": "items.example.com"}, "spec": {
"group": "example.com", "scope": "Cluster", "names": {"plural": "items", "kind": "Item"},
"versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema":
{"type": "object", "properties": {"data": {"type": "string"}}}}}]}}`

// object has the fields of objects and lists that this package reads.
type object struct {
	Metadata struct{ Name, ResourceVersion, Continue string }
	Items    []object
	Message  string // set if the answer is an error
}

// open sends a GET request, or a POST request if there is a body.
func (c *Cluster) open(ctx context.Context, address, body string) (io.ReadCloser, error) {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := c.client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, address, response.Status, text)
	}
	return response.Body, nil
}

func (c *Cluster) call(ctx context.Context, address, body string, result any) error {
	r, err := c.open(ctx, address, body)
	if err != nil {
		return err
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, result)
}

// retry calls f until it succeeds, for up to a minute.
func retry(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		if err := f(); err == nil || !sleep.For(ctx, 10*time.Millisecond) {
			return err
		}
	}
}

// defineAndWatch creates the custom resource and starts the watch.
func (c *Cluster) defineAndWatch(ctx context.Context) error {
	if err := c.call(ctx, c.url+definitionsPath, definition, &object{}); err != nil {
		return err
	}
	var list object
	read := func() error { return c.call(ctx, c.url+objectsPath, "", &list) }
	if err := retry(ctx, read); err != nil {
		return err
	}
	c.watchers.Go(func() {
		version, err := list.Metadata.ResourceVersion, error(nil)
		for err == nil {
			version, err = c.watch(ctx, version)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.watchErr = err
	})
	// The API server delays creates in the first five seconds of a custom resource.
	sleep.For(ctx, 5*time.Second)
	return ctx.Err()
}

// watch records the events after a version. It returns the version from which to continue if the
// members have had no leader.
func (c *Cluster) watch(ctx context.Context, version string) (string, error) {
	stream, err := c.open(ctx, c.url+objectsPath+"?watch=true&resourceVersion="+version, "")
	if err != nil {
		return "", err
	}
	defer stream.Close()
	for events := json.NewDecoder(stream); ; {
		var event struct {
			Type   string
			Object object
		}
		err := events.Decode(&event)
		if err != nil || strings.Contains(event.Object.Message, "no leader") {
			return version, err
		}
		meta := event.Object.Metadata
		if event.Type != "ADDED" || !isLater(meta.ResourceVersion, version) {
			return "", fmt.Errorf("event %+v after version %s", event, version)
		}
		version = meta.ResourceVersion
		c.mu.Lock()
		c.watched[meta.Name] = time.Now()
		c.mu.Unlock()
	}
}

// isLater compares decimal numbers.
func isLater(a, b string) bool { return len(a) > len(b) || (len(a) == len(b) && a > b) }

// List reads all objects in pages and returns their resource versions by name.
func (c *Cluster) List(ctx context.Context) (map[string]string, error) {
	versions := map[string]string{}
	for next := ""; ; {
		var page object
		address := fmt.Sprintf("%s%s?limit=%d&continue=%s",
			c.url, objectsPath, PageSize, url.QueryEscape(next))
		if err := c.call(ctx, address, "", &page); err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			versions[item.Metadata.Name] = item.Metadata.ResourceVersion
		}
		next = page.Metadata.Continue
		if next == "" {
			return versions, nil
		}
	}
}
