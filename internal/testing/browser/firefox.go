//go:build browser

package browser

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Firefox is a headless Firefox with a single tab. It is not safe for concurrent use.
//
// It is driven through Marionette, the WebDriver protocol that is built into Firefox. Each message is its length in
// decimal, a colon, and JSON. A command is [0, id, name, parameters], and its response is [1, id, error, result].
type Firefox struct {
	ctx     context.Context
	process *exec.Cmd
	conn    net.Conn
	replies *bufio.Reader
	lastID  int
}

// elementKey is the key under which WebDriver returns the id of an element.
const elementKey = "element-6066-11e4-a52e-4f735466cecf"

// offlinePreferences keep Firefox from contacting any server of its own accord. It cannot even resolve host names, so
// pages must be given by IP address.
func offlinePreferences() map[string]any {
	return map[string]any{
		"network.dns.disabled":                       true,
		"network.trr.mode":                           5, // no DNS over HTTPS
		"network.proxy.type":                         0, // no proxy
		"network.captive-portal-service.enabled":     false,
		"network.connectivity-service.enabled":       false,
		"services.settings.server":                   "data:,#remote-settings-dummy/v1",
		"app.normandy.enabled":                       false,
		"app.update.disabledForTesting":              true,
		"browser.newtabpage.enabled":                 false,
		"browser.region.network.url":                 "",
		"browser.safebrowsing.downloads.enabled":     false,
		"browser.safebrowsing.malware.enabled":       false,
		"browser.safebrowsing.phishing.enabled":      false,
		"datareporting.healthreport.uploadEnabled":   false,
		"datareporting.policy.dataSubmissionEnabled": false,
		"datareporting.usage.uploadEnabled":          false,
		"dom.push.connection.enabled":                false,
		"extensions.systemAddon.update.enabled":      false,
		"extensions.update.enabled":                  false,
		"media.gmp-manager.updateEnabled":            false,
	}
}

// OpenFirefox starts the Firefox executable at the given path. profile is an empty folder for its settings, and
// downloads is the folder in which it saves files. Canceling ctx stops the browser and ends every wait. The caller must
// call Close.
func OpenFirefox(ctx context.Context, program, profile, downloads string) (*Firefox, error) {
	preferences := offlinePreferences()
	maps.Copy(preferences, map[string]any{
		"marionette.port":              0, // Firefox picks a free port, and writes it to a file in the profile.
		"browser.download.folderList":  2, // Use browser.download.dir.
		"browser.download.dir":         downloads,
		"security.dialog_enable_delay": 0, // A test can confirm an upload without a pause for reading.
	})
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(preferences)) {
		fmt.Fprintf(&text, "user_pref(%q, %#v);\n", name, preferences[name])
	}
	if err := os.WriteFile(filepath.Join(profile, "user.js"), []byte(text.String()), 0o600); err != nil {
		return nil, err
	}

	// ChooseFolder needs the system access. The variable makes Firefox abort instead of connecting to another machine.
	process := exec.CommandContext(ctx, program, "--headless", "--no-remote", "--marionette", "--remote-allow-system-access", "--profile", profile)
	process.Env = append(os.Environ(), "MOZ_DISABLE_NONLOCAL_CONNECTIONS=1", "MOZ_CRASHREPORTER_DISABLE=1", "HOME="+profile)
	if err := process.Start(); err != nil {
		return nil, err
	}
	f := &Firefox{ctx: ctx, process: process}
	if err := f.connect(filepath.Join(profile, "MarionetteActivePort")); err != nil {
		f.Close()
		return nil, fmt.Errorf("start %s: %w", program, err)
	}
	return f, nil
}

// connect waits until Firefox has written its port to the given file, and begins a session.
func (f *Firefox) connect(portFile string) error {
	var port []byte
	err := poll(f.ctx, "Firefox listens", func() (ok bool, err error) {
		port, err = os.ReadFile(portFile)
		return len(port) > 0, err
	})
	if err != nil {
		return err
	}

	if f.conn, err = net.Dial("tcp", net.JoinHostPort("127.0.0.1", strings.TrimSpace(string(port)))); err != nil {
		return err
	}
	f.replies = bufio.NewReader(f.conn)
	if err := f.receive(new(any)); err != nil { // the greeting
		return err
	}
	_, err = f.call("WebDriver:NewSession", map[string]any{})
	return err
}

// Close stops the browser.
func (f *Firefox) Close() {
	// A Firefox that quits by itself waits for its other processes, which write to the profile too.
	deadline := time.AfterFunc(drainTimeout, func() { _ = f.process.Process.Kill() })
	defer deadline.Stop()
	if f.conn == nil {
		deadline.Reset(0)
	} else {
		defer f.conn.Close()
		_, _ = f.call("Marionette:Quit", map[string]any{}) // If this fails, the deadline stops the browser.
	}
	_ = f.process.Wait() // The exit code does not matter.
}

func (f *Firefox) receive(message any) error {
	var size int
	if _, err := fmt.Fscanf(f.replies, "%d:", &size); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f.replies, int64(size)))
	return errors.Join(err, json.Unmarshal(text, message))
}

// call sends a command, and returns the value of its result.
func (f *Firefox) call(command string, parameters map[string]any) (any, error) {
	f.lastID++
	text, err := json.Marshal([]any{0, f.lastID, command, parameters})
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(f.conn, "%d:%s", len(text), text); err != nil {
		return nil, err
	}

	var failure struct{ Error, Message string }
	var result struct{ Value any }
	if err := f.receive(&[]any{new(int), new(int), &failure, &result}); err != nil {
		return nil, fmt.Errorf("%s: %w", command, err)
	}
	if failure.Error != "" {
		return nil, fmt.Errorf("%s: %s: %s", command, failure.Error, failure.Message)
	}
	return result.Value, nil
}

// Navigate opens a URL and waits until it has loaded.
func (f *Firefox) Navigate(url string) error {
	_, err := f.call("WebDriver:Navigate", map[string]any{"url": url})
	return err
}

// evaluate returns the value of a JavaScript expression.
func (f *Firefox) evaluate(expression string) (any, error) {
	return f.call("WebDriver:ExecuteScript", map[string]any{"script": "return " + expression, "args": []any{}})
}

// WaitFor waits until a JavaScript expression is true. If the time is up first, the error includes the page's text.
func (f *Firefox) WaitFor(limit time.Duration, condition string) error {
	ctx, cancel := context.WithTimeout(f.ctx, limit)
	defer cancel()
	err := poll(ctx, condition, func() (bool, error) {
		value, err := f.evaluate("Boolean(" + condition + ")")
		return value == true, err
	})
	if err == nil {
		return nil
	}

	text, textErr := f.evaluate("document.body.innerText")
	return errors.Join(err, textErr, fmt.Errorf("the page shows:\n%v", text))
}

// folderDialog is a script that replaces the system's file dialog with one that at once returns the folder in its
// first argument.
const folderDialog = `
	const file = Cc['@mozilla.org/file/local;1'].createInstance(Ci.nsIFile);
	file.initWithPath(arguments[0]);
	const dialog = {
		QueryInterface: ChromeUtils.generateQI(['nsIFilePicker']),
		file,
		init() {},
		open: (callback) => Services.tm.dispatchToMainThread(() => callback.done(Ci.nsIFilePicker.returnOK)),
	};
	Components.manager.QueryInterface(Ci.nsIComponentRegistrar)
		.registerFactory(Services.uuid.generateUUID(), 'folder dialog', '@mozilla.org/filepicker;1', { createInstance: () => dialog });`

// ChooseFolder clicks the element with the given CSS selector, picks a folder in the dialog that opens, and confirms
// the upload. WebDriver can select only files, so the system's dialog is simulated. Firefox itself lists the folder.
func (f *Firefox) ChooseFolder(selector, folder string) error {
	type parameters = map[string]any
	_, enterErr := f.call("Marionette:SetContext", parameters{"value": "chrome"})
	_, scriptErr := f.call("WebDriver:ExecuteScript", parameters{"script": folderDialog, "args": []any{folder}, "sandbox": "system"})
	_, leaveErr := f.call("Marionette:SetContext", parameters{"value": "content"})
	found, findErr := f.call("WebDriver:FindElement", parameters{"using": "css selector", "value": selector})
	if err := errors.Join(enterErr, scriptErr, leaveErr, findErr); err != nil {
		return err
	}

	element, _ := found.(map[string]any)
	if _, err := f.call("WebDriver:ElementClick", parameters{"id": element[elementKey]}); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(f.ctx, drainTimeout)
	defer cancel()
	return poll(ctx, "Firefox asks whether to upload the folder", func() (bool, error) {
		_, err := f.call("WebDriver:AcceptAlert", parameters{})
		return err == nil, err
	})
}
