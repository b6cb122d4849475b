// A healthy HTTP server. Its argument is its port.
package main

import (
	"log"
	"net/http"
	"os"
)

func main() {
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[1], http.NotFoundHandler()))
}
