package console

import (
	"bytes"
	"embed"
	"fmt"
	"html"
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

// refusalPage needs no further file, because the node would refuse that too.
const refusalPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>No access · kvstore</title>
<h1>No access</h1>
<p>The node says: %s.</p>
<p><a href="login">Log in</a></p>
`

// WriteRefusal answers with a page that tells a visitor why the console is closed.
func WriteRefusal(w http.ResponseWriter, status int, why string) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintf(w, refusalPage, html.EscapeString(why))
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
