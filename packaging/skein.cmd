@"%~dp0..\node_modules\node-windows-x64\bin\node.exe" --disable-warning=ExperimentalWarning -- "%~dp0..\dist\main.js" %*
