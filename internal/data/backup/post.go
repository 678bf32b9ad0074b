package backup

import (
	"context"
	"net/http"
)

// Servers returns the URLs of the AdminServers, without a path.
func (c *Client) Servers() []string { return c.servers }

// Post sends a request without a body to a URL of one of the servers, with the client's
// credentials.
func (c *Client) Post(ctx context.Context, url string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header = c.header
	return c.transport.RoundTrip(req)
}
