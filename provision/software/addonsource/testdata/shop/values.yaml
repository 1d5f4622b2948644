greeting: hello
cache: {enabled: false}
