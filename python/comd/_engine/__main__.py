from comd._engine.server import main

main()
