export DISH=soup
