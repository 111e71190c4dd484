package web

import (
	"io/fs"
	"net/http"
)

// Page serves the files of another page in the style of the web UI, with the same security headers.
// The page may also load the web UI's style.css, dom.js and icon.svg.
func Page(files fs.FS) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServerFS(files))
	for _, name := range []string{"style.css", "dom.js", "icon.svg"} {
		mux.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, static, "static/"+name) })
	}
	return withPolicy(mux)
}
