apiVersion: v2
name: drawn
version: 1.0.0
