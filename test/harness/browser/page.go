package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// Page is a tab.
type Page struct {
	b       *Browser
	target  string
	session string
	pressed bool // the left mouse button is down

	// Guarded by b.mu.
	problems []string
	loads    map[string]chan struct{} // by DevTools loader; closed at the load event
}

// Open opens a URL in a new tab, and returns when it has loaded. The size is in CSS pixels.
func (b *Browser) Open(url string, width, height int) (*Page, error) {
	var target struct{ TargetID string }
	blank := map[string]any{"url": "about:blank"}
	if err := b.call("", "Target.createTarget", blank, &target); err != nil {
		return nil, err
	}
	var attached struct{ SessionID string }
	attach := map[string]any{"targetId": target.TargetID, "flatten": true}
	if err := b.call("", "Target.attachToTarget", attach, &attached); err != nil {
		return nil, err
	}
	p := &Page{
		b:       b,
		target:  target.TargetID,
		session: attached.SessionID,
		loads:   map[string]chan struct{}{},
	}
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()
	domains := []string{"Page.enable", "Runtime.enable", "Log.enable", "Network.enable"}
	for _, domain := range domains {
		if err := p.call(domain, nil, nil); err != nil {
			return nil, err
		}
	}
	// With focus emulation, a tab in the background still gets frames and timers.
	for _, method := range []string{
		"Page.setLifecycleEventsEnabled", "Emulation.setFocusEmulationEnabled",
	} {
		if err := p.call(method, map[string]any{"enabled": true}, nil); err != nil {
			return nil, err
		}
	}
	if err := p.Resize(width, height); err != nil {
		return nil, err
	}
	var nav struct{ ErrorText, LoaderID string }
	if err := p.call("Page.navigate", map[string]any{"url": url}, &nav); err != nil {
		return nil, err
	}
	if nav.ErrorText != "" {
		return nil, fmt.Errorf("open %s: %s", url, nav.ErrorText)
	}
	b.mu.Lock()
	loaded := p.loaded(nav.LoaderID)
	b.mu.Unlock()
	select {
	case <-loaded:
	case <-b.done:
		return nil, fmt.Errorf("open %s: chromium has exited", url)
	case <-time.After(defaultTimeout):
		return nil, fmt.Errorf("open %s: not loaded within %v", url, defaultTimeout)
	}
	return p, nil
}

// Close closes the tab.
func (p *Page) Close() error {
	return p.b.call("", "Target.closeTarget", map[string]any{"targetId": p.target}, nil)
}

// loaded returns the channel for the load event of one document. The event of the tab's initial
// blank document can arrive after a navigation has begun. The caller holds b.mu.
func (p *Page) loaded(loader string) chan struct{} {
	if p.loads[loader] == nil {
		p.loads[loader] = make(chan struct{})
	}
	return p.loads[loader]
}

func (p *Page) call(method string, params, result any) error {
	return p.b.call(p.session, method, params, result)
}

// handleEvent records load events and problems. The caller holds b.mu.
func (p *Page) handleEvent(m message) {
	switch m.Method {
	case "Page.lifecycleEvent":
		var e struct{ Name, LoaderID string }
		if json.Unmarshal(m.Params, &e) != nil || e.Name != "load" {
			return
		}
		select {
		case <-p.loaded(e.LoaderID):
		default:
			close(p.loaded(e.LoaderID))
		}
	case "Runtime.exceptionThrown":
		var e struct {
			ExceptionDetails struct {
				Text      string
				Exception struct{ Description string }
			}
		}
		p.addProblem(m, &e, func() string {
			details := e.ExceptionDetails
			return "exception: " + details.Text + " " + details.Exception.Description
		})
	case "Runtime.consoleAPICalled":
		var e struct {
			Type string
			Args []struct{ Value any }
		}
		p.addProblem(m, &e, func() string {
			if e.Type != "error" && e.Type != "warning" && e.Type != "assert" {
				return ""
			}
			return fmt.Sprintf("console %s: %v", e.Type, e.Args)
		})
	case "Log.entryAdded":
		var e struct {
			Entry struct{ Level, Text, URL string }
		}
		p.addProblem(m, &e, func() string {
			if e.Entry.Level != "error" && e.Entry.Level != "warning" {
				return ""
			}
			return "log: " + e.Entry.Text + " " + e.Entry.URL
		})
	case "Network.requestWillBeSent":
		var e struct {
			Request struct{ URL string }
		}
		p.addProblem(m, &e, func() string {
			prefixes := []string{"file:", "data:", "blob:", "http://127.0.0.1:", "http://[::1]:"}
			for _, local := range prefixes {
				if strings.HasPrefix(e.Request.URL, local) {
					return ""
				}
			}
			return "network: " + e.Request.URL
		})
	}
}

func (p *Page) addProblem(m message, into any, text func() string) {
	if err := json.Unmarshal(m.Params, into); err != nil {
		p.problems = append(p.problems, m.Method+": "+err.Error())
		return
	}
	if t := text(); t != "" {
		p.problems = append(p.problems, t)
	}
}

// Problems returns the exceptions, the console's errors and warnings, and the requests to other
// hosts.
func (p *Page) Problems() []string {
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	return slices.Clone(p.problems)
}

// Eval evaluates an expression, waits for it if it is a promise, and reads its value into result
// unless that is nil.
func (p *Page) Eval(expression string, result any) error {
	var answer struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *struct {
			Text      string
			Exception struct{ Description string }
		}
	}
	err := p.call("Runtime.evaluate", map[string]any{
		"expression":    expression,
		"awaitPromise":  true,
		"returnByValue": true,
	}, &answer)
	if err != nil {
		return err
	}
	if d := answer.ExceptionDetails; d != nil {
		return fmt.Errorf("%s: %s %s", expression, d.Text, d.Exception.Description)
	}
	if result == nil || answer.Result.Value == nil {
		return nil
	}
	return json.Unmarshal(answer.Result.Value, result)
}

// Await polls a condition until it is true. It fails after the given number of seconds.
func (p *Page) Await(condition string, seconds int) error {
	var held bool
	err := p.Eval(fmt.Sprintf(`(async () => {
		const end = performance.now() + %d;
		while (!(%s)) {
			if (performance.now() > end) return false;
			await new Promise(done => setTimeout(done, 15));
		}
		return true;
	})()`, seconds*1000, condition), &held)
	if err == nil && !held {
		err = fmt.Errorf("%s: not within %d s", condition, seconds)
	}
	return err
}

// AwaitFrame waits until the page has rendered a frame.
func (p *Page) AwaitFrame() error {
	return p.Eval(`new Promise(done => requestAnimationFrame(() => setTimeout(done)))`, nil)
}

// Resize sets the size of the viewport in CSS pixels.
func (p *Page) Resize(width, height int) error {
	return p.call("Emulation.setDeviceMetricsOverride", map[string]any{
		"width":             width,
		"height":            height,
		"deviceScaleFactor": 1,
		"mobile":            false,
	}, nil)
}

// Emulate sets the medium, "screen" or "print", and the preferred colours, "light" or "dark".
func (p *Page) Emulate(medium, scheme string) error {
	return p.call("Emulation.setEmulatedMedia", map[string]any{
		"media":    medium,
		"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}},
	}, nil)
}

// Key presses and releases a key, named as in KeyboardEvent.key.
func (p *Page) Key(key string) error {
	down := map[string]any{"type": "keyDown", "key": key, "code": key}
	if len(key) == 1 {
		down["text"] = key
	}
	if key == "Enter" {
		down["text"] = "\r"
	}
	// The browser's own reactions to these keys depend on their codes.
	if code, ok := map[string]int{"Tab": 9, "Enter": 13, "Escape": 27}[key]; ok {
		down["windowsVirtualKeyCode"] = code
	}
	if err := p.call("Input.dispatchKeyEvent", down, nil); err != nil {
		return err
	}
	return p.call("Input.dispatchKeyEvent", map[string]any{
		"type": "keyUp",
		"key":  key,
		"code": key,
	}, nil)
}

// Type inserts text into the field that has the focus.
func (p *Page) Type(text string) error {
	return p.call("Input.insertText", map[string]any{"text": text}, nil)
}

// Mouse dispatches a "mouseMoved", "mousePressed" or "mouseReleased" of the left button.
func (p *Page) Mouse(kind string, x, y float64) error {
	e := map[string]any{"type": kind, "x": x, "y": y}
	if kind != "mouseMoved" {
		p.pressed = kind == "mousePressed"
		e["clickCount"] = 1
	}
	if p.pressed || kind == "mouseReleased" {
		e["button"] = "left"
	}
	if p.pressed {
		e["buttons"] = 1
	}
	return p.call("Input.dispatchMouseEvent", e, nil)
}

// Click clicks the middle of the first element that a CSS selector finds, having scrolled it into
// view.
func (p *Page) Click(selector string) error {
	// The next frame can resize a canvas, which moves the elements below it.
	if err := p.AwaitFrame(); err != nil {
		return err
	}
	var at []float64
	err := p.Eval(fmt.Sprintf(`(() => {
		const e = document.querySelector(%q);
		if (!e) return null;
		e.scrollIntoView({block: "center", behavior: "instant"});
		const r = e.getBoundingClientRect();
		return [r.x + r.width / 2, r.y + r.height / 2];
	})()`, selector), &at)
	if err != nil {
		return err
	}
	if len(at) != 2 {
		return fmt.Errorf("click %s: not on the page", selector)
	}
	if err := p.Mouse("mousePressed", at[0], at[1]); err != nil {
		return err
	}
	return p.Mouse("mouseReleased", at[0], at[1])
}

// Screenshot saves the viewport as a PNG file, or the whole page if full is set.
func (p *Page) Screenshot(file string, full bool) error {
	var shot struct{ Data string }
	params := map[string]any{"format": "png", "captureBeyondViewport": full}
	if err := p.call("Page.captureScreenshot", params, &shot); err != nil {
		return err
	}
	return save(file, shot.Data)
}

// PDF prints the page to a file.
func (p *Page) PDF(file string) error {
	var pdf struct{ Data string }
	params := map[string]any{"printBackground": false, "preferCSSPageSize": true}
	if err := p.call("Page.printToPDF", params, &pdf); err != nil {
		return err
	}
	return save(file, pdf.Data)
}

func save(file, encoded string) error {
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return fmt.Errorf("save %s: %w", file, err)
	}
	return os.WriteFile(file, raw, 0o644)
}
