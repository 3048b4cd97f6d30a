// Package consoleurl builds the URLs of the web console's pages, so that other output can link to them.
package consoleurl
