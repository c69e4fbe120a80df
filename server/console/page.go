package console

import (
	"bytes"
	"embed"
	"net/http"
	"time"

	"kvstore/docs"
)

//go:embed page
var page embed.FS

// policy lets the page load only its own files, and forbids frames around it. Trusted types without
// a policy make the browser reject any attempt to parse a string as markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// Router takes routes, as http.ServeMux does.
type Router interface {
	HandleFunc(pattern string, handler func(http.ResponseWriter, *http.Request))
}

// HandlePage registers the page at /, with its files and the guides.
func HandlePage(mux Router) {
	serve := func(pattern, prefix string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", policy)
			http.ServeFileFS(w, r, page, prefix+r.PathValue("file"))
		})
	}
	serve("GET /{$}", "page/index.html")
	serve("GET /console/{file}", "page/")
	mux.HandleFunc("GET /console/guides/{file}", serveGuide)
}

// serveGuide answers with the Markdown of a guide. Guide-Page says where the manual has it.
func serveGuide(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Security-Policy", policy)
	name := r.PathValue("file")
	text, path, found := docs.Guide(name)
	if !found {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Guide-Page", "docs/"+path)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
}
