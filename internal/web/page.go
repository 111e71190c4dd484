package web

import (
	"io/fs"
	"net/http"
)

// Page returns a handler for a separate web page that should look like the web UI. It serves the given files with the
// web UI's security headers. The page may also load the web UI's style.css, dom.js and icon.svg.
func Page(files fs.FS) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	for _, name := range []string{"style.css", "dom.js", "icon.svg"} {
		mux.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, static, "static/"+name) })
	}
	return withPolicy(mux)
}
